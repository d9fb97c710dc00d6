-- The driver for redis-lua, which knows single servers only.
local redis = require 'redis'

local db, prefix, addr = arg[2], arg[3], arg[4]
io.stdout:setvbuf('line')

local function say(...)
  print((table.concat({ ... }, ' '):gsub('\n', ' ')))
end

-- The library is older than streams.
redis.commands.xadd = redis.command('XADD')
redis.commands.xrange = redis.command('XRANGE')

local function connect()
  local c = redis.connect('tcp://' .. addr)
  c:select(db)
  return c
end

local c = connect()
say('version', redis._VERSION:match('%d.*'))
c:set(prefix .. 'string', 'héllo')
say('string', c:get(prefix .. 'string'))
c:hset(prefix .. 'hash', 'f', 'v')
say('hash', c:hgetall(prefix .. 'hash').f)
c:rpush(prefix .. 'list', 'a', 'b')
say('list', unpack(c:lrange(prefix .. 'list', 0, -1)))
c:sadd(prefix .. 'set', 'a')
say('set', unpack(c:smembers(prefix .. 'set')))
c:zadd(prefix .. 'zset', 1.5, 'a')
say('zset', unpack(c:zrange(prefix .. 'zset', 0, -1, 'withscores')[1]))
c:xadd(prefix .. 'stream', '1-1', 'f', 'v')
local entry = c:xrange(prefix .. 'stream', '-', '+')[1]
say('stream', entry[1], entry[2][2])

local function twice(key)
  return function(batch)
    batch:incr(key)
    batch:incr(key)
  end
end
say('pipeline', unpack((c:pipeline(twice(prefix .. 'pipeline')))))
say('transaction', unpack((c:transaction(twice(prefix .. 'transaction')))))
say('script', c:eval("return redis.call('INCRBY', KEYS[1], ARGV[1])", 1, prefix .. 'script', 7))

for message, abort in connect():pubsub({ subscribe = prefix .. 'channel' }) do
  if message.kind == 'subscribe' then
    c:publish(prefix .. 'channel', 'hello')
  elseif message.kind == 'message' then
    say('pubsub', message.payload)
    abort()
  end
end

say('ready')
for number in io.lines() do
  local ok, why = pcall(function()
    c = c or connect()
    c:rpush(prefix .. 'writes', number)
  end)
  if ok then
    say('ok')
  else
    c = nil -- the library never connects again
    say('error', why)
  end
end
