package lua_test

import (
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/fsm/lua"
)

// stubRedisCall installs a redis.call that reads its arguments and returns a string.
func stubRedisCall(s *lua.State) {
	answer := lua.Constant("token")
	r := lua.NewTable(s.Meter, 0, 1)
	r.SetString("call", lua.NewFunction("call", func(c *lua.Call) error {
		c.Push(answer)
		return nil
	}))
	s.Globals.SetString("redis", lua.TableOf(r))
	s.SetBaseline()
}

var benchmarks = []struct{ name, script string }{
	{"release", `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`},
	{"bucket", `
local rate, capacity, now, wanted = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3]), tonumber(ARGV[4])
local tokens = tonumber(redis.call("get", KEYS[1])) or capacity
local last = tonumber(redis.call("get", KEYS[2])) or 0
local filled = tokens + math.max(0, now - last) * rate
if filled > capacity then filled = capacity end
local allowed = filled >= wanted
if allowed then filled = filled - wanted end
redis.call("setex", KEYS[1], 60, filled)
redis.call("setex", KEYS[2], 60, now)
return { allowed, filled }`},
	{"active", `
local rcall = redis.call
local function getTarget(queueMetaKey, waitKey, pausedKey)
  if rcall("HEXISTS", queueMetaKey, "paused") ~= "token" then return waitKey, false else return pausedKey, true end
end
local function getRateLimitTTL(maxJobs, rateLimiterKey)
  if maxJobs and maxJobs <= tonumber(rcall("GET", rateLimiterKey) or 0) then
    local pttl = rcall("PTTL", rateLimiterKey)
    if pttl == 0 then rcall("DEL", rateLimiterKey) end
    if pttl > 0 then return pttl end
  end
  return 0
end
local function prepareJob(prefix, rateLimiterKey, eventStreamKey, jobId, now, maxJobs, token, duration)
  local jobKey = prefix .. jobId
  local lockKey = jobKey .. ":lock"
  if token ~= "0" then rcall("SET", lockKey, token, "PX", duration) end
  local optionalValues = {}
  if maxJobs then table.insert(optionalValues, "x") end
  rcall("XADD", eventStreamKey, "*", "event", "active", "jobId", jobId, "prev", "waiting")
  rcall("HMSET", jobKey, "processedOn", now, unpack(optionalValues))
  rcall("HINCRBY", jobKey, "ats", 1)
  return { rcall("HGETALL", jobKey), jobId, 0, 0 }
end
local waitKey, activeKey, now = KEYS[1], KEYS[2], ARGV[3]
local target, paused = getTarget("meta", waitKey, "paused")
rcall("ZRANGEBYSCORE", "delayed", 0, (now + 1) * 0x1000 - 1, "LIMIT", 0, 1000)
local ttl = getRateLimitTTL(nil, "limiter")
if ttl > 0 then return { 0, 0, ttl, 0 } end
if rcall("EXISTS", "marker") == 1 then return { 0, 0, 0, 0 } end
local jobId = rcall("RPOPLPUSH", waitKey, activeKey) or "7"
if string.sub(jobId, 1, 2) == "0:" then rcall("LREM", activeKey, 1, jobId) end
return prepareJob("bull:queue:", "limiter", "events", jobId, now, nil, ARGV[1], ARGV[2])`},
	{"calls", `for i = 1, 1000 do redis.call("set", KEYS[1], i) end`},
	{"loop", `local n = 0 for i = 1, 1000 do n = n + i % 7 end return n`},
	{"fib", `local function fib(n) if n < 2 then return n end return fib(n - 1) + fib(n - 2) end return fib(15)`},
	{"tables", `local t = {} for i = 1, 1000 do t[i] = i end local n = 0 for k, v in ipairs(t) do n = n + v end return n`},
}

func BenchmarkScripts(b *testing.B) {
	keys := [][]byte{[]byte("key"), []byte("key2")}
	args := [][]byte{[]byte("10"), []byte("100"), []byte("1700000000"), []byte("1")}
	for _, script := range benchmarks {
		b.Run(script.name, func(b *testing.B) {
			s := sandbox(lua.Limits{Steps: 2e8, Memory: 1 << 28})
			stubRedisCall(s)
			p, err := lua.Compile("@user_script", []byte(script.script))
			if err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			begin := cpuTime()
			for b.Loop() {
				s.Reset()
				keys, _ := s.Meter.List(keys)
				argv, _ := s.Meter.List(args)
				s.Globals.SetString("KEYS", keys)
				s.Globals.SetString("ARGV", argv)
				if _, err := s.Run(p); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(cpuTime()-begin)/float64(b.N), "cpu-ns/op")
		})
	}
}

// cpuTime returns the process's CPU time, which is less sensitive to load than wall time.
func cpuTime() int64 {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return u.Utime.Nano() + u.Stime.Nano()
}

func BenchmarkCompile(b *testing.B) {
	for _, script := range benchmarks[:2] {
		b.Run(script.name, func(b *testing.B) {
			b.ReportAllocs()
			begin := cpuTime()
			for b.Loop() {
				if _, err := lua.Compile("@user_script", []byte(script.script)); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(cpuTime()-begin)/float64(b.N), "cpu-ns/op")
		})
	}
}
