package config

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func TestBackupUsageErrors(t *testing.T) {
	for line, want := range map[string]string{
		"node --backup-keep 3":                                                            "need --backup-to",
		"node --backup-to d --backup-every 1500ms":                                        "whole number of seconds",
		"node --backup-to d --backup-every 0s":                                            "at least 1s",
		"node --backup-to d --backup-keep -1":                                             "0 (all) or more",
		"node --backup-keep-for 7d":                                                       "needs --backup-to",
		"node --backup-to d --backup-keep-for 1w":                                         "not a duration",
		"node --backup-to d --backup-keep-for=-1h":                                        "not a duration",
		"restore d --list --until 5":                                                      "restores nothing",
		"node --backup-to gs://b":                                                         "a path or s3://",
		"node --backup-to d --s3-endpoint http://x.test":                                  "only used if",
		"node --s3-credentials instance":                                                  "only used if",
		"node --backup-to s3://b --s3-credentials sso":                                    "must be static, web-identity",
		"backup s3://b/f --s3-credentials static --s3-credentials-endpoint http://x.test": "needs --s3-credentials",
		"backup":                                            "file",
		"backup redis://me:secret@127.0.0.1":                "not redis://",
		"backup f --drop-field-expiry":                      "needs --for",
		"restore f":                                         "no destination",
		"restore d --list --config missing.yaml":            "as a regular file",
		"verify d --config missing.yaml":                    "as a regular file",
		"restore f --data-dir d":                            "no destination",
		"restore f --node-id a --node 127.0.0.1:1":          "cannot be combined",
		"restore f --node-id a --flush":                     "need --node",
		"restore f --node-id a --cacert c":                  "need --node",
		"restore f --node-id a/b":                           "cannot name a node",
		"restore f --node 127.0.0.1:1 --allow-loss":         "needs --node-id",
		"restore f --node 127.0.0.1:1 --replace --db 65536": "between 0 and 65535",
	} {
		var err error
		switch words := strings.Fields(line); words[0] {
		case "node":
			_, _, err = parseArgs(append(words[1:], "--node-id", "a"), nil, nil)
		case "backup":
			_, _, err = ParseBackup(words[1:], nil)
		case "verify":
			_, _, err = ParseVerify(words[1:], nil)
		default:
			_, _, err = ParseRestore(words[1:], nil)
		}
		if !errors.Is(err, ErrUsage) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v; want %q", line, err, want)
		}
	}
}

func TestMistypedURLIsNoDirectory(t *testing.T) {
	for location, mistyped := range map[string]bool{
		"s3:/bucket/path": true, "S3:/bucket": true, "s3:bucket": true, "s3//bucket": true, `s3:\\bucket`: true, "gs:/bucket": true,
		"host:/backups": true, "arn:aws:s3:::bucket": true,
		"./s3:/bucket": false, "/mnt/s3:/bucket": false, "s3/bucket": false, "s3-copies": false, "backup-12:30.rdb": false,
	} {
		_, _, ofNode := parseArgs([]string{"--node-id", "a", "--backup-to", location}, nil, nil)
		_, _, ofBackup := ParseBackup([]string{location}, nil)
		_, _, ofRestore := ParseRestore([]string{location, "--list"}, nil)
		for _, err := range []error{ofNode, ofBackup, ofRestore} {
			if (err != nil) != mistyped || mistyped && !strings.Contains(err.Error(), "mistyped URL") {
				t.Errorf("%s: got %v, want an error: %v", location, err, mistyped)
			}
		}
	}
}

func TestSubcommandsInheritS3Credentials(t *testing.T) {
	t.Setenv("RAFTKV_S3_CREDENTIALS", "container")
	t.Setenv("RAFTKV_S3_CREDENTIALS_ENDPOINT", "http://x.test")
	for line, want := range map[string]S3{
		"s3://b/f":                           {S3Credentials: "container", S3CredentialsEndpoint: "http://x.test"},
		"s3://b/f --s3-credentials instance": {S3Credentials: "instance"},
		"f":                                  {},
	} {
		if v, _, err := ParseVerify(strings.Fields(line), nil); err != nil || v.S3 != want {
			t.Errorf("%s: got %+v, %v; want %+v", line, v.S3, err, want)
		}
	}
}

func TestSubcommandsInheritS3Settings(t *testing.T) {
	file := filepath.Join(t.TempDir(), "node.yaml")
	const settings = "s3-endpoint: http://file.test\ns3-credentials: container\ns3-credentials-endpoint: http://agent.test\n"
	if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, args, variable string
		want                 S3
	}{
		{"config file", "s3://b/f", "", S3{"http://file.test", "container", "http://agent.test"}},
		{"node's variable", "s3://b/f", "RAFTKV_S3_ENDPOINT", S3{"http://env.test", "container", "http://agent.test"}},
		{"own credentials", "s3://b/f --s3-credentials static", "", S3{"http://file.test", "static", ""}},
		{"own endpoint", "s3://b/f --s3-endpoint http://flag.test", "", S3{S3Endpoint: "http://flag.test"}},
		{"AWS's variable", "s3://b/f", "AWS_ENDPOINT_URL", S3{}},
		{"local file", "f", "RAFTKV_S3_ENDPOINT", S3{}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Setenv("AWS_ENDPOINT_URL", "")
			t.Setenv("AWS_ENDPOINT_URL_S3", "")
			if tt.variable != "" {
				t.Setenv(tt.variable, "http://env.test")
			}
			args := append(strings.Fields(tt.args), "--config", file, "--node", "127.0.0.1:1")
			if b, _, err := ParseBackup(args, nil); err != nil || b.S3 != tt.want {
				t.Errorf("backup: got %+v, %v; want %+v", b.S3, err, tt.want)
			}
			if r, _, err := ParseRestore(args, nil); err != nil || r.S3 != tt.want {
				t.Errorf("restore: got %+v, %v; want %+v", r.S3, err, tt.want)
			}
			args = append(strings.Fields(tt.args), "--config", file)
			if v, _, err := ParseVerify(args, nil); err != nil || v.S3 != tt.want {
				t.Errorf("verify: got %+v, %v; want %+v", v.S3, err, tt.want)
			}
			if r, _, err := ParseRestore(append(args, "--list"), nil); err != nil || r.S3 != tt.want {
				t.Errorf("restore --list: got %+v, %v; want %+v", r.S3, err, tt.want)
			}
		})
	}
}

func TestSubcommandsInheritKeyFile(t *testing.T) {
	t.Setenv("RAFTKV_ENCRYPTION_KEY_FILE", "inherited")
	args := strings.Fields
	for i, c := range []struct{ got, want string }{
		{keyFile(ParseBackup(args("f"), nil)), "inherited"},
		{keyFile(ParseBackup(args("f --encryption-key-file own"), nil)), "own"},
		{keyFile(ParseBackup(args("f --plaintext"), nil)), ""},
		{keyFile(ParseRestore(args("f --list"), nil)), "inherited"},
		{keyFile(ParseVerify(args("f"), nil)), "inherited"},
		{keyFile(ParseCheck(args("--data-dir d"), nil)), "inherited"},
		{keyFile(ParseLog(args("--data-dir d"), nil)), "inherited"},
		{keyFile(ParseMigrate(args("--data-dir d --log-store segments"), nil)), "inherited"},
		{keyFile(ParseLocal(nil, nil)), "inherited"},
		{keyFile(ParseImport(args("f.rdb"), nil)), "inherited"},
		{keyFile(ParseImport(args("redis://127.0.0.1:1"), nil)), ""},
	} {
		if c.got != c.want {
			t.Errorf("case %d: got %q, want %q", i, c.got, c.want)
		}
	}
}

// keyFile returns the key file of a parsed subcommand, or the text of its error.
func keyFile(parsed any, _ bool, err error) string {
	if err != nil {
		return err.Error()
	}
	return reflect.ValueOf(parsed).Elem().FieldByName("EncryptionKeyFile").String()
}
