package clients;

import static clients.Harness.say;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicInteger;
import org.redisson.api.RFencedLock;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;

/**
 * Makes several Redisson clients compete for locks and exchange tasks, and reports what they did.
 * The clients share one process, so that one clock times them all.
 */
public final class Locks {
  private static final int CLIENTS = 3;
  private static final Duration WAIT = Duration.ofSeconds(1);
  private static final Duration LEASE = Duration.ofSeconds(8);

  /**
   * Each kind of lock exists once for each of these maximum hold times. Short holds put commands in
   * flight during a failover, and long holds outlast it.
   */
  private static final int[] MAX_HOLD_MILLIS = {100, 1000, 7000};

  /**
   * Part of the semaphores' names. An error can leak a permit. The harness therefore asks for new
   * semaphores before each failover.
   */
  private static final AtomicInteger ROUND = new AtomicInteger();

  private Locks() {}

  public static void main(String[] args) throws IOException {
    var target = Target.parse(args);
    Harness.sayVersion(RedissonClient.class);
    var clients = new RedissonClient[CLIENTS];
    for (int i = 0; i < CLIENTS; i++) {
      clients[i] = target.redisson();
      say("connected", i);
    }
    var noRetry = target.redisson(servers -> servers.setRetryAttempts(0));
    var tasks = new Tasks(target, clients[0], clients[1]);
    Harness.listen(command -> {
      switch (command) {
        case "start" -> {
          tasks.start();
          for (var client : clients) {
            compete(client, noRetry, target);
          }
        }
        case "round" -> ROUND.incrementAndGet();
        case "drain" -> tasks.drain();
        default -> throw new IllegalArgumentException(command);
      }
    });
  }

  private static void compete(RedissonClient client, RedissonClient noRetry, Target target) {
    for (int millis : MAX_HOLD_MILLIS) {
      var lock = client.getLock(target.key("lock" + millis));
      var fenced = client.getFencedLock(target.key("fenced" + millis));
      Loop.start(() -> useLock(lock, millis));
      Loop.start(() -> useFencedLock(fenced, millis));
      Loop.start(
          () -> useSemaphore("RSemaphore", client, target.key("semaphore" + millis), millis));
      Loop.start(
          () -> useSemaphore("RSemaphore-no-retry", noRetry, target.key("once" + millis), millis));
      Loop.start(() -> usePermit(client, target.key("permit" + millis), millis));
    }
  }

  private static void useLock(RLock lock, int maxMillis) throws InterruptedException {
    long leaseEnd = System.nanoTime() + LEASE.toNanos();
    if (lock.tryLock(WAIT.toMillis(), LEASE.toMillis(), MILLISECONDS)) {
      hold("RLock", lock.getName(), maxMillis, leaseEnd, 0);
      unlock(lock);
    }
  }

  private static void useFencedLock(RFencedLock lock, int maxMillis) throws InterruptedException {
    long leaseEnd = System.nanoTime() + LEASE.toNanos();
    Long token = lock.tryLockAndGetToken(WAIT.toMillis(), LEASE.toMillis(), MILLISECONDS);
    if (token != null) {
      hold("RFencedLock", lock.getName(), maxMillis, leaseEnd, token);
      unlock(lock);
    }
  }

  /**
   * Releases a lock completely. The locks are reentrant, so an attempt that failed after it took
   * effect leaves an extra hold, which would keep the other clients out.
   */
  private static void unlock(RLock lock) {
    do {
      lock.unlock();
    } while (lock.isHeldByCurrentThread());
  }

  private static void useSemaphore(String kind, RedissonClient client, String name, int maxMillis)
      throws InterruptedException {
    var semaphore = client.getSemaphore(name + "-" + ROUND.get());
    semaphore.trySetPermits(1);
    if (semaphore.tryAcquire(WAIT)) {
      hold(kind, semaphore.getName(), maxMillis, Long.MAX_VALUE, 0);
      semaphore.release();
    }
  }

  private static void usePermit(RedissonClient client, String name, int maxMillis)
      throws InterruptedException {
    var semaphore = client.getPermitExpirableSemaphore(name + "-" + ROUND.get());
    semaphore.trySetPermits(1);
    long leaseEnd = System.nanoTime() + LEASE.toNanos();
    String permit = semaphore.tryAcquire(WAIT.toMillis(), LEASE.toMillis(), MILLISECONDS);
    if (permit != null) {
      hold("RPermitExpirableSemaphore", semaphore.getName(), maxMillis, leaseEnd, 0);
      semaphore.release(permit);
    }
  }

  /** Keeps a lock for a while, and reports the interval in which the caller could rely on it. */
  private static void hold(String kind, String name, int maxMillis, long leaseEnd, long token)
      throws InterruptedException {
    long from = System.nanoTime();
    Thread.sleep(ThreadLocalRandom.current().nextInt(maxMillis));
    long until = Math.min(System.nanoTime(), leaseEnd);
    if (from < until) {
      say("held", kind, name, from, until, token);
    }
  }
}
