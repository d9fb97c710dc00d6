package programs;

import java.net.URI;
import java.util.Arrays;
import java.util.List;

/**
 * Where and how to connect. Each address is a URL, such as rediss://user:password@host:port, and
 * all addresses have the same scheme and user.
 */
record Target(Mode mode, List<URI> addresses) {
  enum Mode {
    PLAIN,
    /** A list of addresses, of which exactly one is a master. */
    REPLICATED,
    SENTINEL,
    CLUSTER
  }

  static final String MASTER = "mymaster";

  /** Parses a program's arguments, which are the mode and the addresses. */
  static Target parse(String[] args) {
    return new Target(Mode.valueOf(args[0]), Arrays.stream(args).skip(1).map(URI::create).toList());
  }

  URI first() {
    return addresses.get(0);
  }

  boolean cluster() {
    return mode == Mode.CLUSTER;
  }

  boolean tls() {
    return first().getScheme().equals("rediss");
  }

  /** Returns null if the client does not log in. */
  String user() {
    return first().getUserInfo() == null ? null : first().getUserInfo().split(":")[0];
  }

  /** Returns null if the client does not log in. */
  String password() {
    return first().getUserInfo() == null ? null : first().getUserInfo().split(":")[1];
  }
}
