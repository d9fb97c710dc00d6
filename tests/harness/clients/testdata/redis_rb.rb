# The driver for Ruby's redis.
require 'redis'

MODE, DB, PREFIX, *ADDRS = ARGV
$stdout.sync = true

def say(*words) = puts(words.join(' ').tr("\n", ' '))

def connect
  nodes = ADDRS.map { |addr| { host: addr.split(':')[0], port: addr.split(':')[1].to_i } }
  case MODE
  when 'cluster' then Redis.new(cluster: nodes)
  when 'sentinel' then Redis.new(url: "redis://mymaster/#{DB}", sentinels: nodes, role: :master)
  else Redis.new(**nodes[0], db: DB.to_i)
  end
end

c = connect
say 'version', Redis::VERSION
c.set("#{PREFIX}string", 'héllo')
say 'string', c.get("#{PREFIX}string")
c.hset("#{PREFIX}hash", 'f', 'v')
say 'hash', c.hgetall("#{PREFIX}hash")['f']
c.rpush("#{PREFIX}list", %w[a b])
say 'list', c.lrange("#{PREFIX}list", 0, -1)
c.sadd?("#{PREFIX}set", 'a')
say 'set', c.smembers("#{PREFIX}set")
c.zadd("#{PREFIX}zset", 1.5, 'a')
say 'zset', c.zrange("#{PREFIX}zset", 0, -1, with_scores: true)
c.xadd("#{PREFIX}stream", { f: 'v' }, id: '1-1')
id, fields = c.xrange("#{PREFIX}stream").first
say 'stream', id, fields['f']

say 'pipeline', c.pipelined { |batch| 2.times { batch.incr("#{PREFIX}pipeline") } }
say 'transaction', c.multi { |batch| 2.times { batch.incr("#{PREFIX}transaction") } }
say 'script', c.eval("return redis.call('INCRBY', KEYS[1], ARGV[1])", keys: ["#{PREFIX}script"], argv: [7])

sub = connect
catch(:heard) do
  sub.subscribe("#{PREFIX}channel") do |on|
    on.subscribe { c.publish("#{PREFIX}channel", 'hello') }
    on.message do |_, message|
      say 'pubsub', message
      throw :heard
    end
  end
end
sub.close

say 'ready'
$stdin.each_line(chomp: true) do |number|
  c.rpush("#{PREFIX}writes", number)
  say 'ok'
rescue StandardError => e
  say 'error', e.message
end
