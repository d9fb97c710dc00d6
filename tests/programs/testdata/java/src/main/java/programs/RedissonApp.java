package programs;

import static java.util.concurrent.TimeUnit.SECONDS;
import static programs.Checks.TIMEOUT_SECONDS;
import static programs.Checks.await;
import static programs.Checks.eventually;
import static programs.Checks.expect;
import static programs.Checks.inBackground;
import static programs.Checks.next;
import static programs.Checks.step;

import java.io.Serializable;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.LinkedBlockingQueue;
import org.redisson.Redisson;
import org.redisson.api.BatchOptions;
import org.redisson.api.ExpiredObjectListener;
import org.redisson.api.RScript;
import org.redisson.api.RateType;
import org.redisson.api.RedissonClient;
import org.redisson.api.TransactionOptions;
import org.redisson.api.WorkerOptions;
import org.redisson.api.options.ClientSideCachingOptions;
import org.redisson.api.options.KeysScanOptions;
import org.redisson.api.options.LocalCachedMapOptions;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.BaseMasterSlaveServersConfig;
import org.redisson.config.Config;
import org.redisson.config.Protocol;
import org.redisson.config.ReadMode;

/**
 * Uses Redisson as two instances of an application do. {@link Target#parse} describes the
 * arguments. The server must send keyspace notifications of expired keys.
 */
final class RedissonApp {
  private static final int KEYS = 200;

  private final RedissonClient one;
  private final RedissonClient other;

  private RedissonApp(Target target) {
    one = Redisson.create(config(target, ReadMode.MASTER).setProtocol(Protocol.RESP3));
    other = Redisson.create(config(target, ReadMode.SLAVE)); // the defaults
  }

  public static void main(String[] args) {
    Checks.program(() -> new RedissonApp(Target.parse(args)).run());
  }

  private void run() {
    step("locks", this::locks);
    step("semaphore and rate limiter", this::limits);
    step("batches and scan", this::batches);
    step("transaction", this::transaction);
    step("scripts", this::scripts);
    step("topics", this::topics);
    step("blocking", this::blocking);
    step("executor", this::executor);
    step("expiry", this::expiry);
    step("local cache", this::localCache);
    step("client-side cache", this::clientSideCache);
  }

  private static Config config(Target target, ReadMode reads) {
    var config = new Config().setUsername(target.user()).setPassword(target.password());

    String[] nodes =
        target.addresses().stream()
            .map(address ->
                address.getScheme() + "://" + address.getHost() + ":" + address.getPort())
            .toArray(String[]::new);
    var servers =
        switch (target.mode()) {
          case PLAIN -> config.useSingleServer().setAddress(nodes[0]);
          case REPLICATED -> config.useReplicatedServers().addNodeAddress(nodes);
          case CLUSTER -> config.useClusterServers().addNodeAddress(nodes);
          case SENTINEL ->
              config
                  .useSentinelServers()
                  .setMasterName(Target.MASTER)
                  .setSentinelUsername(target.user())
                  .addSentinelAddress(nodes);
        };
    servers.setTimeout(TIMEOUT_SECONDS * 1000);
    servers.setConnectTimeout(TIMEOUT_SECONDS * 1000);
    if (servers instanceof BaseMasterSlaveServersConfig<?> replicated) {
      replicated.setReadMode(reads);
    }
    return config;
  }

  private void locks() throws Exception {
    for (String name : List.of("{a}lock", "{b}lock", "{c}lock")) { // each third of the slots
      var lock = one.getFencedLock(name);
      long token = lock.lockAndGetToken();
      expect(other.getFencedLock(name).tryLock(), false);
      var waiter = inBackground(() -> other.getFencedLock(name).lockAndGetToken());
      lock.unlock();
      expect(await(waiter) > token, true);
    }
    expect(one.getFairLock("fair").tryLock(), true);
    expect(other.getFairLock("fair").tryLock(), false);
    one.getFairLock("fair").unlock();
    expect(one.getReadWriteLock("shared").readLock().tryLock(), true);
    expect(other.getReadWriteLock("shared").readLock().tryLock(), true);
    expect(other.getReadWriteLock("shared").writeLock().tryLock(), false);
  }

  private void limits() throws Exception {
    one.getSemaphore("permits").trySetPermits(1);
    one.getSemaphore("permits").acquire();
    expect(other.getSemaphore("permits").tryAcquire(), false);
    var waiter = other.getSemaphore("permits").acquireAsync();
    one.getSemaphore("permits").release();
    await(waiter);

    one.getRateLimiter("rate").trySetRate(RateType.OVERALL, 2, Duration.ofHours(1));
    expect(one.getRateLimiter("rate").tryAcquire(2), true);
    expect(other.getRateLimiter("rate").tryAcquire(), false);
  }

  private void batches() throws Exception {
    var pipeline = one.createBatch();
    for (int i = 0; i < KEYS; i++) {
      pipeline.getBucket("page:" + i).setAsync("text " + i);
    }
    expect(pipeline.execute().getResponses().size(), KEYS);
    var pages = KeysScanOptions.defaults().pattern("page:*");
    eventually(() -> other.getKeys().getKeysStream(pages).distinct().count(), (long) KEYS);

    var mode = BatchOptions.ExecutionMode.IN_MEMORY_ATOMIC;
    var atomic = one.createBatch(BatchOptions.defaults().executionMode(mode));
    atomic.getAtomicLong("{account}:from").addAndGetAsync(-5);
    atomic.getAtomicLong("{account}:to").addAndGetAsync(5);
    expect(atomic.execute().getResponses(), List.of(-5L, 5L));
  }

  private void transaction() throws Exception {
    var options =
        TransactionOptions.defaults()
            .timeout(TIMEOUT_SECONDS, SECONDS)
            .responseTimeout(TIMEOUT_SECONDS, SECONDS);
    var transaction = one.createTransaction(options);
    transaction.getMap("{shop}:stock").put("tea", 9);
    transaction.getBucket("{shop}:sold").set(1);
    transaction.commit();
    eventually(() -> other.getMap("{shop}:stock").get("tea"), 9);
    eventually(() -> other.getBucket("{shop}:sold").get(), 1);
  }

  private void scripts() {
    var scripts = one.getScript(StringCodec.INSTANCE);
    String sha = scripts.scriptLoad("return redis.call('INCRBY', KEYS[1], ARGV[1])");
    for (String key : List.of("a", "b", "c")) {
      expect(
          scripts.evalSha(RScript.Mode.READ_WRITE, sha, RScript.ReturnType.LONG, List.of(key), "7"),
          7L);
    }
  }

  private void topics() throws Exception {
    var messages = new LinkedBlockingQueue<String>();
    other.getTopic("news").addListener(String.class, (channel, text) -> messages.add(text));
    one.getTopic("news").publish("to all");
    expect(next(messages), "to all");
    other.getShardedTopic("shard").addListener(String.class, (channel, text) -> messages.add(text));
    one.getShardedTopic("shard").publish("to a shard");
    expect(next(messages), "to a shard");
    other.getReliableTopic("log").addListener(String.class, (channel, text) -> messages.add(text));
    one.getReliableTopic("log").publish("stored");
    expect(next(messages), "stored");
  }

  private void blocking() throws Exception {
    var job = other.getBlockingQueue("jobs").takeAsync();
    expect(one.getBlockingQueue("nothing").poll(1, SECONDS), null);
    one.getBlockingQueue("jobs").add("mail");
    expect(await(job), "mail");
  }

  private record Square(int number) implements Callable<Integer>, Serializable {
    @Override
    public Integer call() {
      return number * number;
    }
  }

  private void executor() throws Exception {
    other.getExecutorService("tasks").registerWorkers(WorkerOptions.defaults().workers(2));
    expect(await(one.getExecutorService("tasks").submit(new Square(7))), 49);
    expect(await(one.getExecutorService("tasks").schedule(new Square(8), 1, SECONDS)), 64);
  }

  private void expiry() throws Exception {
    var expired = new LinkedBlockingQueue<String>();
    other.getBucket("token").addListener((ExpiredObjectListener) expired::add);
    one.getBucket("token").set("secret", Duration.ofMillis(100));
    expect(next(expired), "token");

    one.getMapCache("sessions").put("short", "Ada", 1, SECONDS);
    one.getMapCache("sessions").put("long", "Grace", 600, SECONDS);
    eventually(() -> other.getMapCache("sessions").get("short"), null);
    eventually(() -> other.getMapCache("sessions").get("long"), "Grace");
  }

  private void localCache() throws Exception {
    var writer = one.getLocalCachedMap(LocalCachedMapOptions.<String, Integer>name("prices"));
    var reader = other.getLocalCachedMap(LocalCachedMapOptions.<String, Integer>name("prices"));
    writer.put("tea", 1);
    eventually(() -> reader.get("tea"), 1);
    writer.put("tea", 2);
    eventually(() -> reader.get("tea"), 2);
  }

  /** Redisson tracks keys only on the master, so a client that caches must read there. */
  private void clientSideCache() throws Exception {
    var cached = one.getClientSideCaching(ClientSideCachingOptions.defaults());
    for (String key : List.of("{a}price", "{b}price", "{c}price")) {
      for (int price : List.of(1, 2)) {
        other.getBucket(key).set(price);
        eventually(() -> cached.getBucket(key).get(), price);
      }
    }
  }
}
