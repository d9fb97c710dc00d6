<?php
// Symfony's cache with tags, and its locks, through phpredis. Prints what it sees.

require_once 'Symfony/Component/Cache/autoload.php';
require_once 'Symfony/Component/Lock/autoload.php';

use Symfony\Component\Cache\Adapter\RedisTagAwareAdapter;
use Symfony\Component\Lock\Key;
use Symfony\Component\Lock\Lock;
use Symfony\Component\Lock\Store\RedisStore;

$address = parse_url(getenv('REDIS_URL'));
$redis = new Redis;
$redis->connect($address['host'], $address['port']);

$cache = new RedisTagAwareAdapter($redis, 'shop', 60);
foreach (['one' => ['news'], 'two' => ['news', 'front'], 'three' => ['front']] as $name => $tags) {
    $cache->get($name, function ($item) use ($name, $tags) {
        $item->tag($tags);
        return "page $name";
    });
}
$seen = function () use ($cache) {
    return json_encode(array_map(function ($name) use ($cache) {
        return $cache->getItem($name)->isHit();
    }, ['one', 'two', 'three']));
};
echo 'cached ', $seen();
$cache->invalidateTags(['news']);
echo ' ', $seen(), "\n";

$store = new RedisStore($redis);
$mine = new Lock(new Key('invoice'), $store, 600);
$other = new Lock(new Key('invoice'), $store, 600);
$held = [$mine->acquire(), $other->acquire()];
$mine->refresh(1200);
$held[] = $mine->getRemainingLifetime() > 600;
$mine->release();
$held[] = $other->acquire();
echo 'lock ', json_encode($held), "\n";
$readers = [new Lock(new Key('book'), $store), new Lock(new Key('book'), $store), new Lock(new Key('book'), $store)];
echo 'readers ', json_encode([$readers[0]->acquireRead(), $readers[1]->acquireRead(), $readers[2]->acquire()]), "\n";
