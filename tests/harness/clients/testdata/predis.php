<?php
// The driver for Predis.
require __DIR__ . '/serve.php';
require 'Predis/autoload.php';
error_reporting(E_ALL & ~E_DEPRECATED); // Debian's Predis is older than its PHP

function connect()
{
    global $mode, $db, $addrs;
    $urls = array_map(fn ($addr) => "tcp://$addr", $addrs);
    return match ($mode) {
        'single' => new Predis\Client("$urls[0]?database=$db"),
        'cluster' => new Predis\Client($urls, ['cluster' => 'redis']),
        'sentinel' => new Predis\Client($urls, ['replication' => 'sentinel', 'service' => 'mymaster', 'parameters' => ['database' => $db]]),
    };
}

// one gives a client of one server: with several, Predis has no transactions and no pub/sub.
function one(Predis\Client $c)
{
    global $mode, $prefix;
    return match ($mode) {
        'single' => $c,
        'cluster' => new Predis\Client($c->getConnection()->getConnection($c->createCommand('get', [$prefix]))),
        'sentinel' => new Predis\Client($c->getConnection()->getMaster()),
    };
}

$c = connect();
say('version', Predis\Client::VERSION);
$c->set($prefix . 'string', 'héllo');
say('string', $c->get($prefix . 'string'));
$c->hset($prefix . 'hash', 'f', 'v');
say('hash', $c->hgetall($prefix . 'hash')['f']);
$c->rpush($prefix . 'list', ['a', 'b']);
say('list', ...$c->lrange($prefix . 'list', 0, -1));
$c->sadd($prefix . 'set', ['a']);
say('set', ...$c->smembers($prefix . 'set'));
$c->zadd($prefix . 'zset', ['a' => 1.5]);
$z = $c->zrange($prefix . 'zset', 0, -1, ['withscores' => true]);
say('zset', key($z), current($z));
one($c)->executeRaw(['XADD', $prefix . 'stream', '1-1', 'f', 'v']); // Predis 1 is older than streams
[[$id, $fields]] = one($c)->executeRaw(['XRANGE', $prefix . 'stream', '-', '+']);
say('stream', $id, $fields[1]);

say('pipeline', ...$c->pipeline()->incr($prefix . 'pipeline')->incr($prefix . 'pipeline')->execute());
say('transaction', ...one($c)->transaction()->incr($prefix . 'transaction')->incr($prefix . 'transaction')->execute());
say('script', $c->eval(SCRIPT, 1, $prefix . 'script', 7));

$sub = one(connect())->pubSubLoop(['subscribe' => $prefix . 'channel']);
$sub->current();
one($c)->publish($prefix . 'channel', 'hello');
say('pubsub', $sub->current()->payload);
$sub->stop(true);

serve(fn ($number) => $c->rpush($prefix . 'writes', [$number]));
