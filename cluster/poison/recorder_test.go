package poison

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestFlushTimesEachWrite(t *testing.T) {
	for _, tt := range []struct {
		name        string
		write, want time.Duration
	}{
		{"slow", writeTimeout * 3 / 4, writeTimeout * 3 / 2},
		{"hung", time.Hour, writeTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := recorder{write: func(record) error {
				time.Sleep(tt.write)
				return nil
			}}
			r.set(record{})
			synctest.Wait()
			r.set(record{})
			start := time.Now()
			if r.flush(); time.Since(start) != tt.want {
				t.Errorf("%s: flush took %v, want %v", tt.name, time.Since(start), tt.want)
			}
			time.Sleep(2 * tt.write) // lets drain end
		})
	}
}
