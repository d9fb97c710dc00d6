package clients;

import static clients.Harness.say;

import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.redisson.api.BatchOptions;
import org.redisson.api.BatchOptions.ExecutionMode;
import org.redisson.api.RObject;
import org.redisson.api.RScript;
import org.redisson.api.RedissonClient;
import org.redisson.api.stream.StreamAddArgs;
import org.redisson.api.stream.StreamMessageId;
import org.redisson.api.stream.StreamRangeArgs;
import org.redisson.client.codec.Codec;
import org.redisson.client.codec.StringCodec;

/** The driver for Redisson. */
public final class RedissonDriver {
  private static final Codec TEXT = StringCodec.INSTANCE;

  private RedissonDriver() {}

  public static void main(String[] args) throws IOException, InterruptedException {
    var target = Target.parse(args);
    Harness.sayVersion(RedissonClient.class);
    var client = target.redisson();
    checkTypes(client, target);
    say("pipeline", countTwice(client, target.key("pipeline"), ExecutionMode.IN_MEMORY));
    say(
        "transaction",
        countTwice(client, target.key("transaction"), ExecutionMode.IN_MEMORY_ATOMIC));
    var key = target.key("script");
    Long sum =
        client
            .getScript(TEXT)
            .eval(
                key,
                RScript.Mode.READ_WRITE,
                Harness.SCRIPT,
                RScript.ReturnType.LONG,
                List.of(key),
                "7");
    say("script", sum);

    var topic = client.getTopic(target.key("channel"), TEXT);
    var heard = new CompletableFuture<String>();
    topic.addListener(String.class, (channel, message) -> heard.complete(message));
    topic.publish("hello");
    say("pubsub", heard.join());
    topic.removeAllListeners();

    Harness.serve(client.<String>getList(target.key("writes"), TEXT)::add);
  }

  private static void checkTypes(RedissonClient client, Target target) throws InterruptedException {
    var string = client.<String>getBucket(target.key("string"), TEXT);
    var hash = client.<String, String>getMap(target.key("hash"), TEXT);
    var list = client.<String>getList(target.key("list"), TEXT);
    var set = client.<String>getSet(target.key("set"), TEXT);
    var zset = client.<String>getScoredSortedSet(target.key("zset"), TEXT);
    var stream = client.<String, String>getStream(target.key("stream"), TEXT);
    string.set("héllo");
    hash.put("f", "v");
    list.addAll(List.of("a", "b"));
    set.add("a");
    zset.add(1.5, "a");
    stream.add(new StreamMessageId(1, 1), StreamAddArgs.entry("f", "v"));
    awaitReplicas(stream);

    say("string", string.get());
    say("hash", hash.readAllMap().get("f"));
    say("list", list.readAll());
    say("set", set.readAll());
    zset.entryRange(0, -1).forEach(member -> say("zset", member.getValue(), member.getScore()));
    stream
        .range(StreamRangeArgs.startId(StreamMessageId.MIN).endId(StreamMessageId.MAX))
        .forEach((id, fields) -> say("stream", id, fields.get("f")));
  }

  /** Waits until both replicas have an object. By default, Redisson reads from them in turn. */
  private static void awaitReplicas(RObject object) throws InterruptedException {
    while (!object.isExists() || !object.isExists()) {
      Thread.sleep(10);
    }
  }

  private static List<?> countTwice(RedissonClient client, String key, ExecutionMode mode) {
    var batch = client.createBatch(BatchOptions.defaults().executionMode(mode));
    batch.getAtomicLong(key).incrementAndGetAsync();
    batch.getAtomicLong(key).incrementAndGetAsync();
    return batch.execute().getResponses();
  }
}
