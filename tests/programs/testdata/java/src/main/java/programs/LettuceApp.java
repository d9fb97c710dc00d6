package programs;

import static programs.Checks.TIMEOUT_SECONDS;
import static programs.Checks.await;
import static programs.Checks.eventually;
import static programs.Checks.expect;
import static programs.Checks.next;
import static programs.Checks.step;

import io.lettuce.core.ReadFrom;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisFuture;
import io.lettuce.core.RedisURI;
import io.lettuce.core.ScanArgs;
import io.lettuce.core.ScanIterator;
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.SetArgs;
import io.lettuce.core.TrackingArgs;
import io.lettuce.core.cluster.RedisClusterClient;
import io.lettuce.core.cluster.api.async.RedisClusterAsyncCommands;
import io.lettuce.core.cluster.api.sync.RedisClusterCommands;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.masterreplica.MasterReplica;
import io.lettuce.core.pubsub.RedisPubSubAdapter;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.LinkedBlockingQueue;

/** Uses Lettuce as an application does. {@link Target#parse} describes the arguments. */
final class LettuceApp {
  private static final int KEYS = 200;

  private final Target target;
  private final List<RedisURI> addresses;
  private final RedisClient client; // null in cluster mode
  private final RedisClusterClient cluster; // null in the other modes
  private final RedisClusterCommands<String, String> redis;

  private LettuceApp(Target target) {
    this.target = target;
    var nodes = target.addresses().stream().map(RedisURI::create).toList();
    addresses = target.mode() == Target.Mode.SENTINEL ? List.of(sentinels(nodes)) : nodes;
    client = target.cluster() ? null : RedisClient.create(addresses.get(0));
    cluster = target.cluster() ? RedisClusterClient.create(addresses) : null;
    redis = target.cluster() ? cluster.connect().sync() : client.connect().sync();
  }

  public static void main(String[] args) {
    Checks.program(() -> new LettuceApp(Target.parse(args)).run());
  }

  private void run() {
    step("commands", this::commands);
    step("pipeline and scan", this::pipelineAndScan);
    step("scripts", this::scripts);
    step("pub/sub", this::pubSub);
    step("blocking", this::blocking);
    if (!target.cluster()) { // Lettuce offers neither in cluster mode
      step("transaction", this::transaction);
      step("client-side cache", this::cache);
    }
    if (target.mode() != Target.Mode.PLAIN) {
      step("reads from replicas", this::replicas);
    }
  }

  private RedisURI sentinels(List<RedisURI> nodes) {
    var builder = RedisURI.builder().withSentinelMasterId(Target.MASTER);
    nodes.forEach(builder::withSentinel);
    return builder.withSsl(target.tls()).withAuthentication(nodes.get(0)).build();
  }

  private RedisClusterAsyncCommands<String, String> connectAsync() {
    return target.cluster() ? cluster.connect().async() : client.connect().async();
  }

  private void commands() {
    expect(redis.set("lock", "mine", SetArgs.Builder.nx().ex(600)), "OK");
    expect(redis.set("lock", "yours", SetArgs.Builder.nx().ex(600)), null);
    redis.hset("user", Map.of("name", "Ada", "visits", "1"));
    expect(redis.hincrby("user", "visits", 1), 2L);
    expect(redis.hgetall("user"), Map.of("name", "Ada", "visits", "2"));
    redis.zadd("scores", 1.5, "a");
    expect(redis.zrangeWithScores("scores", 0, 0).get(0).getScore(), 1.5);
  }

  private void pipelineAndScan() throws Exception {
    var async = connectAsync();
    var replies = new ArrayList<RedisFuture<String>>();
    for (int i = 0; i < KEYS; i++) {
      async.set("page:" + i, "text " + i);
      replies.add(async.get("page:" + i));
    }
    for (int i = 0; i < KEYS; i++) {
      expect(await(replies.get(i)), "text " + i);
    }
    var keys = ScanIterator.scan(redis, ScanArgs.Builder.matches("page:*").limit(50));
    expect(keys.stream().distinct().count(), (long) KEYS);
  }

  private void scripts() {
    String sha = redis.scriptLoad("return redis.call('INCRBY', KEYS[1], ARGV[1])");
    for (String key : List.of("a", "b", "c")) { // a key in each third of the slots
      expect(redis.evalsha(sha, ScriptOutputType.INTEGER, new String[] {key}, "7"), 7L);
    }
  }

  private void pubSub() throws Exception {
    var messages = new LinkedBlockingQueue<String>();
    try (var subscriber = target.cluster() ? cluster.connectPubSub() : client.connectPubSub()) {
      subscriber.addListener(
          new RedisPubSubAdapter<>() {
            @Override
            public void message(String pattern, String channel, String message) {
              messages.add(message);
            }

            @Override
            public void smessage(String channel, String message) {
              messages.add(message);
            }
          });
      subscriber.sync().psubscribe("news.*");
      redis.publish("news.tea", "to all");
      expect(next(messages), "to all");
      subscriber.sync().ssubscribe("shard");
      redis.spublish("shard", "to a shard");
      expect(next(messages), "to a shard");
    }
  }

  private void blocking() throws Exception {
    var job = connectAsync().blpop(TIMEOUT_SECONDS, "jobs");
    expect(redis.blpop(0.1, "nothing"), null);
    redis.rpush("jobs", "mail");
    expect(await(job).getValue(), "mail");
  }

  private void transaction() {
    try (var connection = client.connect()) {
      var own = connection.sync();
      for (boolean conflict : List.of(false, true)) {
        own.watch("{account}:from");
        if (conflict) {
          redis.incr("{account}:from");
        }
        own.multi();
        own.decrby("{account}:from", 5);
        own.incrby("{account}:to", 5);
        var result = own.exec();
        expect(result.wasDiscarded(), conflict);
        expect(result.stream().toList(), conflict ? List.of() : List.of(-5L, 5L));
      }
    }
  }

  private void cache() throws Exception {
    var pushes = new LinkedBlockingQueue<List<Object>>();
    try (var connection = client.connect()) {
      connection.addListener(push -> pushes.add(push.getContent(StringCodec.UTF8::decodeKey)));
      connection.sync().clientTracking(TrackingArgs.Builder.enabled());
      for (String key : List.of("{a}price", "{b}price", "{c}price")) {
        expect(connection.sync().get(key), null);
        redis.set(key, "1");
        expect(next(pushes), List.of("invalidate", List.of(key)));
      }
    }
  }

  /** ReadFrom.REPLICA fails unless Lettuce has discovered a replica. */
  private void replicas() throws Exception {
    RedisClusterCommands<String, String> reader;
    if (target.cluster()) {
      var connection = cluster.connect();
      connection.setReadFrom(ReadFrom.REPLICA);
      reader = connection.sync();
    } else {
      var connection = MasterReplica.connect(client, StringCodec.UTF8, addresses);
      connection.setReadFrom(ReadFrom.REPLICA);
      reader = connection.sync();
    }
    reader.set("replicated", "yes");
    eventually(() -> reader.get("replicated"), "yes");
  }
}
