-- ZMOVE and ZMOVEMEMBER of Redis 8.12. The arguments are RANGE and those of ZRANGE, or else a
-- condition (ANY, NX or XX) and the members.
local source, destination, mode = KEYS[1], KEYS[2], ARGV[1]
if source == destination then return end

local function move(member)
  local score = redis.call('ZSCORE', source, member)
  if not score then return end
  if mode == 'NX' or mode == 'XX' then
    local present = redis.call('ZSCORE', destination, member) ~= false
    if present ~= (mode == 'XX') then return end
  end
  redis.call('ZADD', destination, score, member)
  redis.call('ZREM', source, member)
end

if mode == 'RANGE' then
  for _, member in ipairs(redis.call('ZRANGE', source, unpack(ARGV, 2))) do move(member) end
else
  for i = 2, #ARGV do move(ARGV[i]) end
end
