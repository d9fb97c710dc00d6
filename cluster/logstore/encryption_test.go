package logstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/tests/support/keys"
	"github.com/raftkv/raftkv/tests/support/tier"
)

const marker = "a value that must not be found"

// useKeys sets the keys of memSegments for the rest of a test, which must not be parallel.
func useKeys(t *testing.T, ring ...keys.Key) {
	memKeys = keys.Ring(ring...)
	t.Cleanup(func() { memKeys = nil })
}

// The crash and damage matrices hold for an encrypted log too. Unwrapping makes each state slower to
// check, so fewer are tried. Checksums cover the ciphertext, so damage is left to the nightly tier.
func TestSegmentsCrashEncrypted(t *testing.T) {
	useKeys(t, keys.New(t))
	defer func(old int) { stride = old }(stride)
	stride = tier.Size(83, 3)
	for name, test := range map[string]func(*testing.T){
		"crash": TestSegmentsCrashAtEveryStep, "failure": TestSegmentsFailAtEveryStep,
		"full": TestSegmentsFullAtEveryStep, "reads": TestSegmentsVerifyReads,
	} {
		t.Run(name, test)
	}
	for name, test := range tier.Size(nil, map[string]func(*testing.T){
		"creation": TestSegmentsCrashInCreation, "recovery": TestSegmentsCrashInRecovery,
		"flips": TestEveryBitFlipInSegmentsIsFound, "flips after power loss": TestBitFlipsAfterPowerLoss,
		"torn": TestTruncationsAndTornWrites, "files": TestWrongSegmentFiles,
	}) {
		t.Run(name, test)
	}
}

// openUnchanged opens a log, and fails the test if that writes anything.
func openUnchanged(t *testing.T, d *memDisk) error {
	t.Helper()
	d.before = func(_ int, what string) error {
		t.Errorf("unexpected step: %s", what)
		return errPower
	}
	_, err := openSegments(memLog, uuid, memSegments(d))
	return err
}

func TestMissingKeyIsNotDamage(t *testing.T) {
	key := keys.New(t)
	useKeys(t, key)
	w := writeLog(t, true)
	w.resetMarker(t, w.d) // so that the last append could pass for torn
	for _, ring := range [][]keys.Key{nil, {keys.New(t)}} {
		useKeys(t, ring...)
		err := openUnchanged(t, w.d)
		if !errors.Is(err, ErrNoKey) || errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), segmentName(1)+": is encrypted with key "+key.ID()) {
			t.Errorf("with %d other keys: %v", len(ring), err)
		}
	}
}

func TestDamagedKeyIsNotMissing(t *testing.T) {
	useKeys(t, keys.New(t))
	w := writeLog(t, true)
	page := w.d.inodes[memLog+"/"+segmentName(1)].content
	for at := range 4 + int(binary.LittleEndian.Uint32(page[segmentKeyOffset:])) {
		page[segmentKeyOffset+at] ^= 1
		if err := openUnchanged(t, w.d); !errors.Is(err, ErrDamaged) {
			t.Errorf("byte %d: %v, want ErrDamaged", at, err)
		}
		page[segmentKeyOffset+at] ^= 1
	}
}

// A modified entry with correct checksums is refused, even where a torn append would be erased.
func TestTamperedEntry(t *testing.T) {
	useKeys(t, keys.New(t))
	d := diskWithLog(t)
	s, err := openSegments(memLog, uuid, memSegments(d))
	check(t, err)
	for index := range uint64(2) {
		check(t, s.StoreLog(&raft.Log{Index: index + 1, Term: 3, Data: []byte(marker), Extensions: []byte(marker)}))
	}
	new(logFixture).resetMarker(t, d)
	first, _ := s.find(1)
	last, _ := s.find(2)
	const sealed = len(marker) + sealOverhead
	for name, edit := range map[string]func(r *record, body, other []byte){
		"data":          func(_ *record, body, _ []byte) { body[20] ^= 1 },
		"extensions":    func(_ *record, body, _ []byte) { body[sealed+20] ^= 1 },
		"term":          func(r *record, _, _ []byte) { r.term++ },
		"type":          func(r *record, _, _ []byte) { r.logType++ },
		"no extensions": func(r *record, _, _ []byte) { r.extLen = 0 },
		"emptied":       func(r *record, _, _ []byte) { r.dataLen, r.extLen = 0, 0 },
		"parts swapped": func(_ *record, body, _ []byte) { copy(body, body[sealed:2*sealed]) },
		"another entry": func(_ *record, body, other []byte) { copy(body, other[:2*sealed]) },
	} {
		d := d.killed()
		file := d.inodes[last.seg.path].content
		b := file[last.at:]
		r, _ := parseHeader(b, last.at, last.limit, last.seg.seed)
		edit(&r, b[recordHeaderSize:], file[first.at+recordHeaderSize:])
		r.bodySum = crc32.Checksum(b[recordHeaderSize:r.size()], castagnoli)
		r.put(b, last.seg.seed)
		if err := openUnchanged(t, d); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "authentication failed") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// rotate opens the log with memKeys, appends entries if asked to, and removes the stale files.
func (l *workload) rotate(d *memDisk, appends bool) (err error) {
	if l.s, err = openSegments(memLog, uuid, memSegments(d)); err != nil {
		return err
	}
	snapshot := l.done.first + uint64(len(l.done.logs))/2
	if appends {
		logs := randomLogs(l.rnd, l.done.last()+1, 2, 200)
		l.next.store(logs)
		if err := l.s.StoreLogs(logs); err != nil {
			return err
		}
		l.done = l.next
	}
	if snapshot > 1 {
		l.next.remove(1, snapshot-1)
	}
	if err := l.s.Rekey(snapshot); err != nil {
		return err
	}
	l.done = l.next
	return l.s.spare.prepare()
}

// Lose power at every step of turning encryption on, and of a rotation. Afterward the new key alone
// must open the log, and no file may hold plaintext.
func TestSegmentsCrashInRekey(t *testing.T) {
	old, fresh := keys.New(t), keys.New(t)
	for _, c := range []struct {
		name    string
		before  []keys.Key
		entries uint64
		appends bool
	}{
		{"plaintext, idle", nil, 20, false},
		{"old key, busy", []keys.Key{old}, 20, true},
		{"emptied log", nil, 0, false},
	} {
		useKeys(t, c.before...)
		base, stored := staleLog(t, c.entries)
		useKeys(t, fresh, old)
		for cut := 1; ; cut += tier.Size(7, 1) {
			d, l := base.killed(), &workload{rnd: rand.New(rand.NewPCG(1, uint64(cut))), done: stored, next: stored}
			d.before = func(step int, _ string) error {
				if step >= cut {
					return errPower
				}
				return nil
			}
			err := l.rotate(d, c.appends)
			if err == nil {
				useKeys(t, fresh)
				l.checkRekeyed(t, d.killed(), c.name)
				break
			}
			if !errors.Is(err, errPower) {
				t.Fatalf("%s, step %d: %v", c.name, cut, err)
			}
			l.checkRecovery(t, d.killed(), fmt.Sprintf("%s, killed at step %d", c.name, cut))
			l.checkRecovery(t, d.randomLoss(l.rnd), fmt.Sprintf("%s, power loss at step %d", c.name, cut))
		}
	}
}

// staleLog writes two segments and a spare, and keeps the first entries.
func staleLog(t *testing.T, keep uint64) (d *memDisk, m model) {
	t.Helper()
	const count = 20
	d = diskWithLog(t)
	s, err := openSegments(memLog, uuid, memSegments(d))
	check(t, err)
	for index := range uint64(count) {
		logs := []*raft.Log{{Index: index + 1, Term: 1, Data: bytes.Repeat([]byte(marker), 20)}}
		check(t, s.StoreLogs(logs))
		m.store(logs)
	}
	check(t, s.DeleteRange(keep+1, count))
	m.remove(keep+1, count)
	check(t, s.spare.prepare())
	check(t, s.Close())
	return d, m
}

func (l *workload) checkRekeyed(t *testing.T, d *memDisk, what string) {
	t.Helper()
	for name, i := range d.inodes {
		if i == nil || !HoldsEntries(name) {
			continue
		}
		_, wrapped, err := readSegmentHeader(bytes.NewReader(i.content), name)
		id, _ := keyring.KeyOf(bytes.NewReader(wrapped))
		if plain := bytes.Contains(i.content, []byte(marker)); err != nil || plain || id != memKeys.Primary() {
			t.Errorf("%s: %s has key %q, plaintext %v, error %v", what, name, id, plain, err)
		}
	}
	l.checkRecovery(t, d, what)
}

// A long log is not copied. Its stale entries go once a snapshot covers them, and readers never fail.
func TestRekeyLongLog(t *testing.T) {
	dir := t.TempDir()
	logs, err := Segmented.Create(dir, uuid, WithSegmentSize(1<<20))
	check(t, err)
	check(t, logs.StoreLogs(benchEntries(1, 12, maxRewrite/8)))
	check(t, logs.Close())
	s, err := OpenSegments(Segmented.Path(dir), uuid, WithSegmentSize(1<<20), WithKeys(keys.Ring(keys.New(t))))
	check(t, err)
	defer s.Close()
	var readers sync.WaitGroup
	defer readers.Wait()
	done := make(chan struct{})
	defer close(done)
	readers.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
			}
			if err := s.GetLog(12, new(raft.Log)); err != nil {
				t.Error(err)
			}
		}
	})
	for _, c := range []struct {
		snapshot, first uint64
		stale           bool
	}{{0, 1, true}, {2, 2, true}, {99, 12, false}} {
		check(t, s.Rekey(c.snapshot))
		if _, stale := s.Stale(); stale != c.stale || s.extent() != (bounds{c.first, 12}) {
			t.Errorf("snapshot %d: stale %v with %v, want %v from entry %d", c.snapshot, stale, s.extent(), c.stale, c.first)
		}
	}
}

func TestSealingDoesNotAllocate(t *testing.T) {
	key, err := newDataKey(keys.Ring(keys.New(t)))
	check(t, err)
	log := benchEntries(1, 1, 1000)[0]
	e := &encoder{aead: key.aead, buf: make([]byte, 0, sealedSize(log))}
	if n := testing.AllocsPerRun(100, func() { e.buf = e.buf[:0]; e.addLog(log) }); n > 0 || len(e.buf) != cap(e.buf) {
		t.Errorf("got %v allocations and %d bytes, want none and %d", n, len(e.buf), sealedSize(log))
	}
}

func keyedSnapshots(t *testing.T, dir string, ring ...keys.Key) *Snapshots {
	t.Helper()
	s, err := OpenSnapshots(dir, 2, nil, WithKeys(keys.Ring(ring...)))
	check(t, err)
	return s
}

func TestEncryptedSnapshot(t *testing.T) {
	key, dir := keys.New(t), t.TempDir()
	s := keyedSnapshots(t, dir, key)
	for i, size := range []int{0, 100, blockSize, blockSize + 1} {
		want := bytes.Repeat([]byte(marker), size/len(marker)+1)[:size]
		got, err := readSnapshot(s, writeSnapshot(t, s, uint64(i+1), want))
		if err != nil || !bytes.Equal(got, want) || newest(t, s).Size != int64(size) {
			t.Errorf("%d bytes: read %d of %d, %v", size, len(got), newest(t, s).Size, err)
		}
	}
	s.FinishDeletes() // a second store would remove the same files
	if found := keys.FilesWith(t, dir, marker); found != nil {
		t.Errorf("plaintext in %q", found)
	}
	if _, err := OpenSnapshots(dir, 2, nil); !errors.Is(err, ErrNoKey) || errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), key.ID()) {
		t.Errorf("without the key: %v", err)
	}
	id := writeSnapshot(t, s, 9, noise(50))
	good := content(s.path(id))
	for at := 0; at < len(good); at += stride {
		overwrite(t, s.path(id), int64(at), []byte{good[at] ^ 1<<(at%8)})
		if got, err := readSnapshot(s, id); !errors.Is(err, ErrDamaged) || len(got) > 0 {
			t.Errorf("flip in byte %d: read %d bytes, %v, want ErrDamaged", at, len(got), err)
		}
		overwrite(t, s.path(id), int64(at), good[at:at+1])
	}
}

// snapshotParts is an encrypted snapshot of two full blocks.
type snapshotParts struct {
	header, end []byte
	blocks      [][]byte
}

// encode returns a file with correct checksums.
func (p snapshotParts) encode() []byte {
	le, sum := binary.LittleEndian, crc32.Checksum(p.header, castagnoli)
	b := append(le.AppendUint32(le.AppendUint32([]byte(sealedMagic), uint32(len(p.header))), sum), p.header...)
	for i, block := range p.blocks {
		b = append(le.AppendUint32(le.AppendUint32(b, uint32(len(block))), blockSum(sum, uint64(i), block)), block...)
	}
	total := le.AppendUint64(nil, uint64(len(p.blocks))*blockSize)
	return append(le.AppendUint32(le.AppendUint32(append(b, p.end...), 0), blockSum(sum, uint64(len(p.blocks)), total)), total...)
}

func TestTamperedSnapshot(t *testing.T) {
	s := keyedSnapshots(t, t.TempDir(), keys.New(t))
	id := writeSnapshot(t, s, 7, noise(2*blockSize))
	good := content(s.path(id))
	for name, edit := range map[string]func(p *snapshotParts){
		"nothing":   func(*snapshotParts) {},
		"content":   func(p *snapshotParts) { p.blocks[0][99] ^= 1 },
		"order":     func(p *snapshotParts) { p.blocks[0], p.blocks[1] = p.blocks[1], p.blocks[0] },
		"truncated": func(p *snapshotParts) { p.blocks = p.blocks[:1] },
		"index": func(p *snapshotParts) {
			p.header = bytes.Replace(p.header, []byte(`"Index":7`), []byte(`"Index":8`), 1)
		},
	} {
		const block = blockPrefix + blockSize + sealOverhead
		b := bytes.Clone(good)
		at := headerPrefix + int(binary.LittleEndian.Uint32(b[len(sealedMagic):]))
		p := snapshotParts{b[headerPrefix:at], b[at+2*block:][:sealOverhead], [][]byte{b[at:][blockPrefix:block], b[at+block:][blockPrefix:block]}}
		edit(&p)
		check(t, os.WriteFile(s.path(id), p.encode(), 0o600))
		got, err := readSnapshot(s, id)
		if refused := errors.Is(err, ErrDamaged) && strings.Contains(err.Error(), errAuthentication.Error()); refused == (name == "nothing") || refused && len(got) > 0 {
			t.Errorf("%s changed: read %d bytes, %v", name, len(got), err)
		}
	}
}

// The copy replaces all stale snapshots, even if their names have a later time.
func TestRekeySnapshots(t *testing.T) {
	dir, key := t.TempDir(), keys.New(t)
	s := keyedSnapshots(t, dir)
	writeSnapshot(t, s, 1, []byte(marker))
	check(t, os.Rename(s.path(writeSnapshot(t, s, 2, []byte(marker))), s.path(snapshotID{2, 2, 1 << 46}.String())))
	s = keyedSnapshots(t, dir, key)
	copies := 0
	for range 2 {
		check(t, s.Rekey(func(w io.Writer) io.Writer { copies++; return w }))
	}
	s.FinishDeletes()
	meta := newest(t, s)
	if got, err := readSnapshot(s, meta.ID); err != nil || string(got) != marker || meta.Index != 2 || len(meta.Configuration.Servers) != 2 || copies != 1 {
		t.Errorf("after %d copies: %+v with %q, %v", copies, meta, got, err)
	}
	if found := keys.FilesWith(t, dir, marker); found != nil {
		t.Errorf("plaintext in %q", found)
	}
}
