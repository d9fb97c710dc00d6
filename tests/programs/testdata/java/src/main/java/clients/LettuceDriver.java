package clients;

import static clients.Harness.say;

import io.lettuce.core.Range;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.XAddArgs;
import io.lettuce.core.cluster.RedisClusterClient;
import io.lettuce.core.cluster.api.async.RedisClusterAsyncCommands;
import io.lettuce.core.cluster.api.sync.RedisClusterCommands;
import io.lettuce.core.pubsub.RedisPubSubAdapter;
import io.lettuce.core.pubsub.StatefulRedisPubSubConnection;
import java.io.IOException;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/** The driver for Lettuce. */
public final class LettuceDriver {
  private LettuceDriver() {}

  public static void main(String[] args) throws IOException {
    var target = Target.parse(args);
    Harness.sayVersion(RedisClient.class);
    if (target.mode().equals("cluster")) {
      var client = RedisClusterClient.create(target.urls().stream().map(RedisURI::create).toList());
      var connection = client.connect();
      run(target, connection.sync(), connection.async(), client.connectPubSub());
      return;
    }
    var path = String.join(",", target.addresses()) + "/" + target.database();
    var client =
        RedisClient.create(
            target.mode().equals("sentinel")
                ? "redis-sentinel://" + path + "#" + Target.MASTER_NAME
                : "redis://" + path);
    var connection = client.connect();
    var commands = connection.sync();
    commands.multi();
    commands.incr(target.key("transaction"));
    commands.incr(target.key("transaction"));
    say("transaction", commands.exec().stream().toList());
    run(target, commands, connection.async(), client.connectPubSub());
  }

  private static void run(
      Target target,
      RedisClusterCommands<String, String> commands,
      RedisClusterAsyncCommands<String, String> async,
      StatefulRedisPubSubConnection<String, String> subscriber)
      throws IOException {
    checkTypes(commands, target);
    var first = async.incr(target.key("pipeline")).toCompletableFuture();
    var second = async.incr(target.key("pipeline")).toCompletableFuture();
    say("pipeline", first.join(), second.join());
    String[] keys = {target.key("script")};
    say("script", commands.<Long>eval(Harness.SCRIPT, ScriptOutputType.INTEGER, keys, "7"));

    var heard = new CompletableFuture<String>();
    subscriber.addListener(
        new RedisPubSubAdapter<>() {
          @Override
          public void message(String channel, String message) {
            heard.complete(message);
          }
        });
    subscriber.sync().subscribe(target.key("channel"));
    commands.publish(target.key("channel"), "hello");
    say("pubsub", heard.join());
    subscriber.close();

    Harness.serve(number -> commands.rpush(target.key("writes"), number));
  }

  private static void checkTypes(RedisClusterCommands<String, String> commands, Target target) {
    commands.set(target.key("string"), "héllo");
    say("string", commands.get(target.key("string")));
    commands.hset(target.key("hash"), "f", "v");
    say("hash", commands.hgetall(target.key("hash")).get("f"));
    commands.rpush(target.key("list"), "a", "b");
    say("list", commands.lrange(target.key("list"), 0, -1));
    commands.sadd(target.key("set"), "a");
    say("set", commands.smembers(target.key("set")));
    commands.zadd(target.key("zset"), 1.5, "a");
    var member = commands.zrangeWithScores(target.key("zset"), 0, -1).get(0);
    say("zset", member.getValue(), member.getScore());
    commands.xadd(target.key("stream"), new XAddArgs().id("1-1"), Map.of("f", "v"));
    var entry = commands.xrange(target.key("stream"), Range.unbounded()).get(0);
    say("stream", entry.getId(), entry.getBody().get("f"));
  }
}
