<?php
// The driver for phpredis.
require __DIR__ . '/serve.php';

// master asks one sentinel after the other. The library leaves that to the program.
function master(array $addrs)
{
    foreach ($addrs as $addr) {
        [$host, $port] = explode(':', $addr);
        try {
            if ($master = (new RedisSentinel($host, (int) $port))->getMasterAddrByName('mymaster')) {
                return $master;
            }
        } catch (RedisException) {
        }
    }
    throw new RedisException('no sentinel names a master');
}

function connect()
{
    global $mode, $db, $addrs;
    if ($mode == 'cluster') {
        return new RedisCluster(null, $addrs);
    }
    [$host, $port] = $mode == 'sentinel' ? master($addrs) : explode(':', $addrs[0]);
    $c = new Redis();
    $c->connect($host, (int) $port);
    $c->select((int) $db) or throw new RedisException($c->getLastError());
    return $c;
}

// subscribe never returns, so a process of its own listens.
if (!$listener = pcntl_fork()) {
    connect()->subscribe([$prefix . 'channel'], function ($c, $channel, $message) {
        say('pubsub', $message);
        posix_kill(getmypid(), SIGKILL);
    });
    exit(1);
}
$c = connect();
while (!pcntl_waitpid($listener, $status, WNOHANG)) {
    $c->publish($prefix . 'channel', 'hello');
    usleep(20000);
}

say('version', phpversion('redis'));
$c->set($prefix . 'string', 'héllo');
say('string', $c->get($prefix . 'string'));
$c->hSet($prefix . 'hash', 'f', 'v');
say('hash', $c->hGetAll($prefix . 'hash')['f']);
$c->rPush($prefix . 'list', 'a', 'b');
say('list', ...$c->lRange($prefix . 'list', 0, -1));
$c->sAdd($prefix . 'set', 'a');
say('set', ...$c->sMembers($prefix . 'set'));
$c->zAdd($prefix . 'zset', 1.5, 'a');
$z = $c->zRange($prefix . 'zset', 0, -1, true);
say('zset', key($z), current($z));
$c->xAdd($prefix . 'stream', '1-1', ['f' => 'v']);
$entries = $c->xRange($prefix . 'stream', '-', '+');
say('stream', key($entries), current($entries)['f']);

if ($mode != 'cluster') {
    say('pipeline', ...$c->pipeline()->incr($prefix . 'pipeline')->incr($prefix . 'pipeline')->exec());
}
say('transaction', ...$c->multi()->incr($prefix . 'transaction')->incr($prefix . 'transaction')->exec());
say('script', $c->eval(SCRIPT, [$prefix . 'script', 7], 1));

serve(function ($number) use (&$c, $prefix) {
    try {
        $c ??= connect();
        // The library gives false for most error replies.
        $c->rPush($prefix . 'writes', $number) or throw new RedisException($c->getLastError() ?? 'false');
    } catch (RedisException | RedisClusterException $error) {
        // A connection that the library could not make again at once stays broken for good.
        $c = null;
        throw $error;
    }
});
