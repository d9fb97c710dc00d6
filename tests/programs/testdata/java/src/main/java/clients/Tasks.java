package clients;

import static clients.Harness.say;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.io.Serializable;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.LongConsumer;
import org.redisson.api.RedissonClient;
import org.redisson.api.WorkerOptions;
import org.redisson.api.options.ExecutorOptions;

/**
 * Sends numbered tasks from one client to another, in each way that Redisson's open-source edition
 * offers for delivery at least once.
 */
final class Tasks {
  private final Target target;
  private final RedissonClient producer;
  private final RedissonClient consumer;
  private volatile boolean draining;

  Tasks(Target target, RedissonClient producer, RedissonClient consumer) {
    this.target = target;
    this.producer = producer;
    this.consumer = consumer;
  }

  void start() {
    startQueue();
    startTopic();
    startExecutor();
  }

  /**
   * Stops sending tasks, and adds a consumer with a new client. In cluster mode the first one may
   * have exhausted its connection pool, and the tasks that it leaves in the queue are not lost.
   */
  void drain() {
    draining = true;
    consumeQueue(target.redisson());
  }

  /** Starts Redis's reliable queue: a task stays in a second list until it is done. */
  private void startQueue() {
    consumeQueue(consumer);
    produce("RBlockingQueue", producer.<Long>getBlockingDeque(target.key("queue"))::addFirst);
  }

  private void consumeQueue(RedissonClient client) {
    var queue = client.<Long>getBlockingQueue(target.key("queue"));
    var taken = client.<Long>getQueue(target.key("taken"));
    Loop.start(() -> {
      do {
        for (Long id : taken.readAll()) {
          say("done", "RBlockingQueue", id);
          taken.remove(id);
        }
      } while (queue.pollLastAndOfferFirstTo(taken.getName(), 1, SECONDS) != null);
    });
  }

  private void startTopic() {
    var name = target.key("topic");
    consumer
        .getReliableTopic(name)
        .addListener(Long.class, (channel, id) -> say("done", "RReliableTopic", id));
    produce("RReliableTopic", producer.getReliableTopic(name)::publish);
  }

  private void startExecutor() {
    // By default, a task whose worker vanished is queued again only after five minutes.
    var options =
        ExecutorOptions.name(target.key("executor")).taskRetryInterval(Duration.ofSeconds(5));
    consumer.getExecutorService(options).registerWorkers(WorkerOptions.defaults().workers(4));
    var executor = producer.getExecutorService(options);
    produce("RExecutorService", id -> executor.execute(new Task(id)));
  }

  private void produce(String kind, LongConsumer send) {
    var ids = new AtomicLong();
    Loop.start(() -> {
      if (!draining) {
        long id = ids.incrementAndGet();
        send.accept(id);
        say("sent", kind, id);
      }
    });
  }

  /** A task for the executor. */
  public static final class Task implements Runnable, Serializable {
    private static final long serialVersionUID = 1;
    private final long id;

    Task(long id) {
      this.id = id;
    }

    @Override
    public void run() {
      say("done", "RExecutorService", id);
    }
  }
}
