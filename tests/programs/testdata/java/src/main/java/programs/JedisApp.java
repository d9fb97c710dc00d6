package programs;

import static programs.Checks.TIMEOUT_SECONDS;
import static programs.Checks.await;
import static programs.Checks.eventually;
import static programs.Checks.expect;
import static programs.Checks.inBackground;
import static programs.Checks.next;
import static programs.Checks.step;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.Collectors;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisPubSub;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.RedisClusterClient;
import redis.clients.jedis.RedisSentinelClient;
import redis.clients.jedis.Response;
import redis.clients.jedis.SslOptions;
import redis.clients.jedis.StreamEntryID;
import redis.clients.jedis.UnifiedJedis;
import redis.clients.jedis.csc.CacheConfig;
import redis.clients.jedis.params.SetParams;
import redis.clients.jedis.params.XReadGroupParams;

/** Uses Jedis as an application does. {@link Target#parse} describes the arguments. */
final class JedisApp {
  private static final int KEYS = 200;

  private final Target target;
  private final UnifiedJedis jedis;

  private JedisApp(Target target) {
    this.target = target;
    this.jedis = connect(null);
  }

  public static void main(String[] args) {
    Checks.program(() -> new JedisApp(Target.parse(args)).run());
  }

  private void run() {
    step("commands", this::commands);
    step("pipeline and scan", this::pipelineAndScan);
    if (!target.cluster()) { // Jedis has no transactions in cluster mode
      step("transaction", this::transaction);
    }
    step("scripts", this::scripts);
    step("pub/sub", this::pubSub);
    step("blocking", this::blocking);
    step("client-side cache", this::cache);
    jedis.close();
  }

  private UnifiedJedis connect(CacheConfig cache) {
    var config =
        DefaultJedisClientConfig.builder()
            .timeoutMillis(TIMEOUT_SECONDS * 1000)
            .user(target.user())
            .password(target.password())
            .sslOptions(target.tls() ? SslOptions.defaults() : null);
    if (cache != null) {
      config.resp3();
    }
    var nodes =
        target.addresses().stream()
            .map(address -> new HostAndPort(address.getHost(), address.getPort()))
            .collect(Collectors.toSet());
    var builder =
        switch (target.mode()) {
          case PLAIN, REPLICATED ->
              RedisClient.builder().hostAndPort(target.first().getHost(), target.first().getPort());
          case CLUSTER -> RedisClusterClient.builder().nodes(nodes);
          case SENTINEL ->
              RedisSentinelClient.builder()
                  .masterName(Target.MASTER)
                  .sentinels(nodes)
                  .sentinelClientConfig(config.build());
        };
    builder.clientConfig(config.build());
    builder.cacheConfig(cache);
    return builder.build();
  }

  private void commands() {
    expect(jedis.set("lock", "mine", SetParams.setParams().nx().ex(600)), "OK");
    expect(jedis.set("lock", "yours", SetParams.setParams().nx().ex(600)), null);
    jedis.hset("user", Map.of("name", "Ada", "visits", "1"));
    expect(jedis.hincrBy("user", "visits", 1), 2L);
    expect(jedis.hgetAll("user"), Map.of("name", "Ada", "visits", "2"));
    jedis.zadd("scores", Map.of("a", 1.5, "b", 2.0));
    expect(jedis.zrangeWithScores("scores", 0, 0).get(0).getScore(), 1.5);
  }

  private void pipelineAndScan() {
    var replies = new ArrayList<Response<String>>();
    try (var pipeline = jedis.pipelined()) {
      for (int i = 0; i < KEYS; i++) {
        pipeline.set("page:" + i, "text " + i);
        replies.add(pipeline.get("page:" + i));
      }
    }
    for (int i = 0; i < KEYS; i++) {
      expect(replies.get(i).get(), "text " + i);
    }
    expect(jedis.scanIteration(50, "page:*").collect(new HashSet<>()).size(), KEYS);
  }

  private void transaction() {
    for (boolean conflict : List.of(false, true)) {
      try (var transaction = jedis.transaction(false)) {
        transaction.watch("{account}:from");
        if (conflict) {
          jedis.incr("{account}:from");
        }
        transaction.multi();
        transaction.decrBy("{account}:from", 5);
        transaction.incrBy("{account}:to", 5);
        expect(transaction.exec(), conflict ? null : List.of(-5L, 5L));
      }
    }
  }

  private void scripts() {
    String sha = jedis.scriptLoad("return redis.call('INCRBY', KEYS[1], ARGV[1])");
    jedis.functionLoadReplace(
        """
        #!lua name=shop
        redis.register_function('stock', function(keys) return redis.call('GET', keys[1]) end)
        """);
    for (String key : List.of("a", "b", "c")) { // a key in each third of the slots
      expect(jedis.evalsha(sha, List.of(key), List.of("7")), 7L);
      expect(jedis.fcall("stock", List.of(key), List.of()), "7");
    }
  }

  private void pubSub() throws Exception {
    var events = new LinkedBlockingQueue<String>();
    var listener =
        new JedisPubSub() {
          @Override
          public void onSubscribe(String channel, int count) {
            events.add("subscribed");
          }

          @Override
          public void onMessage(String channel, String message) {
            events.add(message);
            unsubscribe();
          }
        };
    var subscriber =
        inBackground(() -> {
          jedis.subscribe(listener, "news");
          return null;
        });
    expect(next(events), "subscribed");
    jedis.publish("news", "hello");
    expect(next(events), "hello");
    await(subscriber);
  }

  private void blocking() throws Exception {
    var job = inBackground(() -> jedis.blpop(TIMEOUT_SECONDS, "jobs"));
    jedis.xgroupCreate("orders", "workers", StreamEntryID.XGROUP_LAST_ENTRY, true);
    var wait = XReadGroupParams.xReadGroupParams().block(TIMEOUT_SECONDS * 1000);
    var streams = Map.of("orders", StreamEntryID.XREADGROUP_UNDELIVERED_ENTRY);
    var order = inBackground(() -> jedis.xreadGroup("workers", "first", wait, streams));
    expect(jedis.blpop(0.1, "nothing"), null);
    jedis.rpush("jobs", "mail");
    expect(await(job), List.of("jobs", "mail"));
    var id = jedis.xadd("orders", StreamEntryID.NEW_ENTRY, Map.of("item", "tea"));
    expect(await(order).get(0).getValue().get(0).getFields(), Map.of("item", "tea"));
    expect(jedis.xack("orders", "workers", id), 1L);
  }

  private void cache() throws Exception {
    try (var cached = connect(CacheConfig.builder().build())) {
      for (String key : List.of("{a}price", "{b}price", "{c}price")) {
        jedis.set(key, "1");
        long hits = cached.getCache().getStats().getHitCount();
        eventually(
            () -> cached.get(key).equals("1") && cached.getCache().getStats().getHitCount() > hits,
            true);
        jedis.set(key, "2");
        eventually(() -> cached.get(key), "2");
      }
    }
  }
}
