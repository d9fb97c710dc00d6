<?php
// What the drivers in PHP share: their command line, and their talk with the harness.

[, $mode, $db, $prefix] = $argv;
$addrs = array_slice($argv, 4);
const SCRIPT = "return redis.call('INCRBY', KEYS[1], ARGV[1])";
ini_set('display_errors', 'stderr');

function say(...$words)
{
    echo strtr(implode(' ', $words), "\n", ' '), "\n";
}

// serve writes each number that the harness sends, and tells how it went.
function serve(callable $write)
{
    say('ready');
    while ($number = fgets(STDIN)) {
        try {
            $write(trim($number));
            say('ok');
        } catch (Exception $error) {
            say('error', $error->getMessage());
        }
    }
}
