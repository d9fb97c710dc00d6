<?php
// Laravel's queue, cache, locks and limiters through phpredis. Prints what became of them.

foreach (['Bus', 'Cache', 'Config', 'Events', 'Queue', 'Redis'] as $component) {
    require_once "Illuminate/$component/autoload.php";
}

use Illuminate\Cache\CacheManager;
use Illuminate\Config\Repository;
use Illuminate\Container\Container;
use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Events\Dispatcher;
use Illuminate\Queue\Capsule\Manager as Queue;
use Illuminate\Queue\Worker;
use Illuminate\Queue\WorkerOptions;
use Illuminate\Redis\RedisManager;

$address = parse_url(getenv('REDIS_URL'));
$app = new Container;
Container::setInstance($app);
$redis = new RedisManager($app, 'phpredis', [
    'default' => ['host' => $address['host'], 'port' => $address['port'], 'database' => 0],
]);
$app->instance('redis', $redis);
$app->instance('config', new Repository(['cache' => [
    'default' => 'redis',
    'prefix' => 'shop',
    'stores' => ['redis' => ['driver' => 'redis', 'connection' => 'default']],
]]));

class Orders
{
    public static $done = [];

    public function ship($job, $data)
    {
        self::$done[] = "{$data['order']} ({$job->attempts()})";
        $job->delete();
    }

    // Fails once: Laravel puts the job back.
    public function pay($job, $data)
    {
        if ($job->attempts() < 2) {
            throw new Exception('the bank is closed');
        }
        $this->ship($job, $data);
    }
}

class Quiet implements ExceptionHandler
{
    public function report(Throwable $e) {}
    public function shouldReport(Throwable $e) { return false; }
    public function render($request, Throwable $e) {}
    public function renderForConsole($output, Throwable $e) {}
}

$queue = new Queue($app);
$queue->addConnection(['driver' => 'redis', 'connection' => 'default', 'queue' => 'orders', 'retry_after' => 1]);
$orders = $queue->getConnection();
$orders->push('Orders@ship', ['order' => 'one']);
$orders->push('Orders@pay', ['order' => 'two']);
$orders->later(1, 'Orders@ship', ['order' => 'three']);
echo 'jobs ', $orders->size(), "\n";
$lost = $orders->pop(); // a worker takes the first one and dies, so it comes back after a second
$worker = new Worker($queue->getQueueManager(), new Dispatcher($app), new Quiet, function () { return false; });
$options = new WorkerOptions;
$options->sleep = 0.1;
$options->maxTries = 3;
for ($until = time() + 120; $orders->size() > 0 && time() < $until;) {
    $worker->runNextJob('default', 'orders', $options);
}
sort(Orders::$done);
echo 'done ', implode(', ', Orders::$done), "\n";

$cache = (new CacheManager($app))->store();
$cache->put('price', 5, 60);
echo 'price ', $cache->increment('price', 2), ' ', $cache->remember('price', 60, function () { return 'new'; }), "\n";
echo 'added ', json_encode([$cache->add('once', 1, 60), $cache->add('once', 2, 60), $cache->get('once')]), "\n";
$cache->tags(['news', 'front'])->put('page', 'html', 60);
echo 'tagged ', $cache->tags(['news', 'front'])->get('page');
$cache->tags('news')->flush();
echo ' ', json_encode($cache->tags(['news', 'front'])->get('page')), "\n";

$mine = $cache->lock('invoice', 600);
$other = $cache->lock('invoice', 600);
echo 'lock ', json_encode([$mine->get(), $other->get(), $other->release(), $mine->release(), $other->get()]), "\n";

$sent = 0;
for ($i = 0; $i < 5; $i++) {
    $redis->throttle('mail')->allow(3)->every(60)->block(0)->then(function () use (&$sent) { $sent++; }, function () {});
}
echo 'throttled ', $sent, "\n";
$inside = $redis->funnel('import')->limit(1)->releaseAfter(60)->block(0)->then(function () use ($redis) {
    return $redis->funnel('import')->limit(1)->block(0)->then(function () { return 'two'; }, function () { return 'one'; });
});
echo 'at a time ', $inside, "\n";
