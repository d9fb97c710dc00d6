# The driver for Perl's Redis, which knows no clusters.
use v5.36;
use Redis;

my ($mode, $db, $prefix, @addrs) = @ARGV;
$| = 1;
$SIG{PIPE} = 'IGNORE';    # the library writes to a connection that was reset

sub report(@words) { say "@words" =~ tr/\n/ /r }

sub connected() {
    my $c = $mode eq 'sentinel' ? Redis->new(sentinels => [@addrs], service => 'mymaster') : Redis->new(server => $addrs[0]);
    $c->select($db);
    return $c;
}

my $c = connected;
report 'version', $Redis::VERSION;
$c->set("${prefix}string", 'héllo');
report 'string', $c->get("${prefix}string");
$c->hset("${prefix}hash", 'f', 'v');
report 'hash', { $c->hgetall("${prefix}hash") }->{f};
$c->rpush("${prefix}list", 'a', 'b');
report 'list', $c->lrange("${prefix}list", 0, -1);
$c->sadd("${prefix}set", 'a');
report 'set', $c->smembers("${prefix}set");
$c->zadd("${prefix}zset", 1.5, 'a');
report 'zset', $c->zrange("${prefix}zset", 0, -1, 'WITHSCORES');
$c->xadd("${prefix}stream", '1-1', 'f', 'v');
my ($entry) = $c->xrange("${prefix}stream", '-', '+');
report 'stream', $entry->[0], $entry->[1][1];

my @counts;
$c->incr("${prefix}pipeline", sub ($count, $error = undef) { push @counts, $error // $count }) for 1, 2;
$c->wait_all_responses;
report 'pipeline', @counts;
$c->multi;
$c->incr("${prefix}transaction") for 1, 2;
report 'transaction', $c->exec;
report 'script', $c->eval("return redis.call('INCRBY', KEYS[1], ARGV[1])", 1, "${prefix}script", 7);

my ($sub, $heard) = connected;
$sub->subscribe("${prefix}channel", sub ($message, @) { $heard = $message });
$c->publish("${prefix}channel", 'hello');
$sub->wait_for_messages(0.02) until defined $heard;
report 'pubsub', $heard;
undef $sub;

report 'ready';
while (my $number = <STDIN>) {
    chomp $number;
    if (eval { ($c //= connected)->rpush("${prefix}writes", $number) }) {
        report 'ok';
    } else {
        report 'error', $@;
        undef $c;    # by default the library never connects again
    }
}
