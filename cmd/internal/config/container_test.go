package config

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// inImages makes the working directory one with the images' settings, and volumes that Redis has used.
func inImages(t *testing.T) {
	t.Helper()
	files := map[string]string{
		"rdb/dump.rdb": "REDIS", "aof/appendonlydir/appendonly.aof.manifest": "file", "named/app.rdb": "REDIS", "other/notes": "x",
		"used/identity.json": `{"format":1,"node_id":"node1","uuid":"u","state":"pristine"}`,
		"protected.conf":     "protected-mode yes\n", "nopass.conf": "requirepass secret\nuser default on nopass +@all\n",
	}
	for name, dir := range map[string]string{"minimal.yaml": "image", "drop-in.yaml": "image-drop-in"} {
		text, err := os.ReadFile("../../packaging/" + dir + "/raftkv.yaml")
		if err != nil {
			t.Fatal(err)
		}
		files[name] = strings.NewReplacer(": /data\n", ": rdb\n", "/var/lib/raftkv/data", "new").Replace(string(text))
	}
	inDir(t, files)
}

const (
	inMinimal = "RAFTKV_CONFIG=minimal.yaml RAFTKV_PROTECTED_MODE=no "
	inDropIn  = "RAFTKV_CONFIG=drop-in.yaml RAFTKV_DROP_IN=yes RAFTKV_REDIS_FILES=yes "
)

func TestImageAddresses(t *testing.T) {
	inImages(t)
	const (
		minimal = inMinimal + "RAFTKV_DATA_DIR=used "
		member  = " --node-id b --join a:8000 --raft-addr 0.0.0.0:8000 --raft-advertise b:8000 --insecure-raft yes"
	)
	for line, want := range map[string]string{ // RESP, its advertised address, and HTTP
		minimal + "raftkv":                                                             "0.0.0.0:6379 127.0.0.1:6379 0.0.0.0:8080",
		minimal + "raftkv redis-server --port 7000":                                    "0.0.0.0:7000 127.0.0.1:7000 0.0.0.0:8080",
		minimal + "raftkv redis-server --bind 127.0.0.1":                               "127.0.0.1:6379 127.0.0.1:6379 127.0.0.1:8080",
		minimal + "raftkv --bind 10.0.0.1":                                             "10.0.0.1:6379 127.0.0.1:6379 127.0.0.1:8080",
		minimal + "raftkv --port 0 --unixsocket /s":                                    "127.0.0.1:0 127.0.0.1:6379 127.0.0.1:8080",
		minimal + "RAFTKV_HTTP_ADDR=0.0.0.0:8080 raftkv redis-server --bind 127.0.0.1": "127.0.0.1:6379 127.0.0.1:6379 0.0.0.0:8080",
		minimal + "raftkv --config minimal.yaml --bind 127.0.0.1":                      "127.0.0.1:6379 127.0.0.1:6379 0.0.0.0:8080",
		inDropIn + "redis-server":                                                      "0.0.0.0:6379 127.0.0.1:6379 127.0.0.1:0",
		inDropIn + "redis-server --http-addr 0.0.0.0:8080":                             "0.0.0.0:6379 127.0.0.1:6379 0.0.0.0:8080",
		inDropIn + "redis-server --port 7000" + member:                                 "0.0.0.0:7000 b:7000 127.0.0.1:0",
	} {
		c, _, err := ParseInvocation(invoke(line))
		if err != nil {
			t.Errorf("%s: %v", line, err)
		} else if got := fmt.Sprint(c.RESPAddr, " ", c.RESPAdvertise, " ", c.HTTPAddr); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func TestMinimalImageRefusesToIgnoreRedisData(t *testing.T) {
	inImages(t)
	for args, want := range map[string]string{
		"":                   "rdb/dump.rdb holds Redis's data",
		"--data-dir rdb":     "rdb/dump.rdb holds Redis's data",
		"--dir other":        "rdb/dump.rdb holds Redis's data",
		"--redis-volume aof": "aof/appendonlydir holds Redis's data",
		"--redis-volume named --dbfilename app.rdb": "named/app.rdb holds Redis's data",
		"--redis-volume other":                      "",
		"--redis-volume missing":                    "",
		"--data-dir used":                           "",
		"--dir rdb":                                 "",
	} {
		_, _, err := ParseInvocation(invoke(inMinimal + "raftkv " + args))
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", args, err, want)
		}
	}
}

func TestDropInWarnsWithoutPassword(t *testing.T) {
	inImages(t)
	for args, want := range map[string]bool{
		"": true, "nopass.conf": true, "--requirepass secret": false, "--bind 127.0.0.1": false, "protected.conf": false,
	} {
		c, _, err := ParseInvocation(invoke(inDropIn + "redis-server " + args))
		if err != nil {
			t.Errorf("%q: %v", args, err)
		} else if got := strings.Contains(fmt.Sprint(c.Warnings), "anyone who can reach"); got != want {
			t.Errorf("%q: got the warnings %q", args, c.Warnings)
		}
	}
}
