-- XDELEX and XACKDEL of Redis 8.2. The arguments are the command, its mode, its group, and the IDs.
local key, acks, mode, own = KEYS[1], ARGV[1] == 'XACKDEL', ARGV[2], ARGV[3]

local groups = {}
if mode ~= 'KEEPREF' then
  for i, fields in ipairs(redis.call('XINFO', 'GROUPS', key)) do
    groups[i] = {}
    for j = 1, #fields, 2 do groups[i][fields[j]] = fields[j + 1] end
  end
end

-- A group needs an entry that is pending there, or that it has not read yet. The server compares
-- the IDs, because Lua's numbers are too short for them.
local function needed(id)
  for _, group in ipairs(groups) do
    if #redis.call('XPENDING', key, group.name, id, id, 1) > 0 then return true end
    if #redis.call('XRANGE', key, id, group['last-delivered-id'], 'COUNT', 1) == 0 then return true end
  end
  return false
end

for i = 4, #ARGV do
  local id = string.find(ARGV[i], '-', 1, true) and ARGV[i] or ARGV[i] .. '-0'
  if not acks or redis.call('XACK', key, own, id) == 1 then
    if mode == 'DELREF' then
      for _, group in ipairs(groups) do redis.call('XACK', key, group.name, id) end
    end
    if mode ~= 'ACKED' or not needed(id) then redis.call('XDEL', key, id) end
  end
end
