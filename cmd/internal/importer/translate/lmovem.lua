-- LMOVEM of Redis 8.10. The arguments are the two ends, the count, and OBO or BULK.
local source, destination, from, to = KEYS[1], KEYS[2], ARGV[1], ARGV[2]
local n = math.min(tonumber(ARGV[3]), redis.call('LLEN', source))
if n == 0 then return end
local first = from == 'LEFT' and 0 or -n
local elements = redis.call('LRANGE', source, first, first + n - 1)

-- moved returns the i-th element from the left, as it stands in the destination.
local reversed = ARGV[4] == 'OBO' and from == to
local function moved(i) return elements[reversed and n + 1 - i or i] end

if source == destination and from == to then
  for i = 1, n do redis.call('LSET', source, first + i - 1, moved(i)) end
  return
end
-- Push before trimming, so that a list that rotates keeps its time to live.
if to == 'LEFT' then
  for i = n, 1, -1 do redis.call('LPUSH', destination, moved(i)) end
else
  for i = 1, n do redis.call('RPUSH', destination, moved(i)) end
end
if from == 'LEFT' then
  redis.call('LTRIM', source, n, -1)
else
  redis.call('LTRIM', source, 0, -n - 1)
end
