package clients;

import java.util.List;
import java.util.function.Consumer;
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.config.BaseConfig;
import org.redisson.config.Config;

/** The servers and keys that a program uses, as its command line gives them. */
record Target(String mode, int database, String prefix, List<String> addresses) {
  static final String MASTER_NAME = "mymaster";

  /** Parses MODE DATABASE PREFIX ADDRESS... */
  static Target parse(String[] args) {
    return new Target(
        args[0], Integer.parseInt(args[1]), args[2], List.of(args).subList(3, args.length));
  }

  String key(String name) {
    return prefix + name;
  }

  List<String> urls() {
    return addresses.stream().map(address -> "redis://" + address).toList();
  }

  /** Connects Redisson with its default settings. */
  RedissonClient redisson() {
    return redisson(servers -> {});
  }

  /** Connects Redisson, after configure has changed its settings. */
  RedissonClient redisson(Consumer<BaseConfig<?>> configure) {
    var config = new Config();
    var urls = urls().toArray(String[]::new);
    BaseConfig<?> servers =
        switch (mode) {
          case "cluster" -> config.useClusterServers().addNodeAddress(urls);
          case "sentinel" ->
              config
                  .useSentinelServers()
                  .setMasterName(MASTER_NAME)
                  .setDatabase(database)
                  .addSentinelAddress(urls);
          default -> config.useSingleServer().setAddress(urls[0]).setDatabase(database);
        };
    configure.accept(servers);
    return Redisson.create(config);
  }
}
