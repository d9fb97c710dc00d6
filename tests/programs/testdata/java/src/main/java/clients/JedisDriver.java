package clients;

import static clients.Harness.say;

import java.io.IOException;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisPubSub;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.RedisClusterClient;
import redis.clients.jedis.RedisSentinelClient;
import redis.clients.jedis.StreamEntryID;
import redis.clients.jedis.UnifiedJedis;

/** The driver for Jedis. */
public final class JedisDriver {
  private JedisDriver() {}

  public static void main(String[] args) throws IOException {
    var target = Target.parse(args);
    Harness.sayVersion(UnifiedJedis.class);
    try (var client = connect(target)) {
      checkTypes(client, target);
      checkBatches(client, target);
      checkPubSub(client, target.key("channel"));
      Harness.serve(number -> client.rpush(target.key("writes"), number));
    }
  }

  private static UnifiedJedis connect(Target target) {
    var nodes = new LinkedHashSet<>(target.addresses().stream().map(HostAndPort::from).toList());
    var config = DefaultJedisClientConfig.builder().database(target.database()).build();
    return switch (target.mode()) {
      case "cluster" -> RedisClusterClient.create(nodes);
      case "sentinel" ->
          RedisSentinelClient.builder()
              .masterName(Target.MASTER_NAME)
              .sentinels(nodes)
              .clientConfig(config)
              .build();
      default ->
          RedisClient.builder().hostAndPort(nodes.iterator().next()).clientConfig(config).build();
    };
  }

  private static void checkTypes(UnifiedJedis client, Target target) {
    client.set(target.key("string"), "héllo");
    say("string", client.get(target.key("string")));
    client.hset(target.key("hash"), "f", "v");
    say("hash", client.hgetAll(target.key("hash")).get("f"));
    client.rpush(target.key("list"), "a", "b");
    say("list", client.lrange(target.key("list"), 0, -1));
    client.sadd(target.key("set"), "a");
    say("set", client.smembers(target.key("set")));
    client.zadd(target.key("zset"), 1.5, "a");
    var member = client.zrangeWithScores(target.key("zset"), 0, -1).get(0);
    say("zset", member.getElement(), member.getScore());
    client.xadd(target.key("stream"), new StreamEntryID(1, 1), Map.of("f", "v"));
    var entry = client.xrange(target.key("stream"), "-", "+").get(0);
    say("stream", entry.getID(), entry.getFields().get("f"));
  }

  private static void checkBatches(UnifiedJedis client, Target target) {
    try (var pipeline = client.pipelined()) {
      var first = pipeline.incr(target.key("pipeline"));
      var second = pipeline.incr(target.key("pipeline"));
      pipeline.sync();
      say("pipeline", first.get(), second.get());
    }
    if (!target.mode().equals("cluster")) {
      try (var transaction = client.multi()) {
        transaction.incr(target.key("transaction"));
        transaction.incr(target.key("transaction"));
        say("transaction", transaction.exec());
      }
    }
    say("script", client.eval(Harness.SCRIPT, List.of(target.key("script")), List.of("7")));
  }

  private static void checkPubSub(UnifiedJedis client, String channel) {
    var listener =
        new JedisPubSub() {
          @Override
          public void onSubscribe(String name, int count) {
            client.publish(name, "hello");
          }

          @Override
          public void onMessage(String name, String message) {
            say("pubsub", message);
            unsubscribe();
          }
        };
    client.subscribe(listener, channel);
  }
}
