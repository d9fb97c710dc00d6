# The job and the producer of a Sidekiq queue that outgrows the memory.
require "sidekiq"

$stdout.sync = true
Sidekiq.logger.level = Logger::WARN # omit two lines for each job
Redis.silence_deprecations = true

JOB_BYTES = Integer(ENV.fetch("JOB_BYTES"))
BATCH_SIZE = 100

# Returns pseudo-random text that depends only on the job's number.
def payload(number)
  [Random.new(number).bytes(JOB_BYTES)].pack("m0")[0, JOB_BYTES]
end

# Prints the job's number, and whether its payload is intact.
class Check
  include Sidekiq::Worker

  def perform(number, text)
    $stdout.write("#{text == payload(number) ? "ran" : "damaged"} #{number}\n")
  end
end

# Adds jobs until the process is killed, and prints the number of acknowledged jobs after each batch.
# A failed batch is repeated, so its jobs may be in the queue twice.
def add
  0.step(by: BATCH_SIZE) do |first|
    args = (first...first + BATCH_SIZE).map { |number| [number, payload(number)] }
    Sidekiq::Client.push_bulk("class" => Check, "args" => args)
    puts "added #{first + BATCH_SIZE}"
  rescue Redis::BaseError => e
    puts "error #{e.message}"
    sleep 0.1
    redo
  end
end
