package uring

import (
	"errors"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The numbers and structures of linux/io_uring.h.
const (
	opFsync = 3
	opWrite = 23

	sqeLink     = 1 << 2
	sqeAsync    = 1 << 4
	onlyData    = 1 // of a fsync
	getEvents   = 1 // makes io_uring_enter wait
	offsetSQEs  = 0x10000000
	oneMapping  = 1 << 0 // a feature
	ownWorkers  = 1 << 9 // a feature since Linux 5.12, which also has all else that is used here
	ringEntries = 4
)

type params struct {
	sqEntries, cqEntries, _, _, _, features uint32
	_                                       [4]uint32
	sq                                      struct{ head, tail, _, _, _, _, array, _, _, _ uint32 }
	cq                                      struct{ head, tail, _, _, _, cqes, _, _, _, _ uint32 }
}

type sqe struct {
	opcode, flags  uint8
	_              uint16
	fd             int32
	offset, addr   uint64
	length, detail uint32
	userData       uint64
	_              [3]uint64
}

type cqe struct {
	userData uint64
	result   int32
	_        uint32
}

// Ring has the kernel do steps. One goroutine at a time may use it.
type Ring struct {
	file         *os.File
	raw          syscall.RawConn
	fd           uintptr
	rings, slots []byte // shared with the kernel

	sqHead, sqTail, cqHead, cqTail *uint32
	sqes                           []sqe
	cqes                           []cqe

	submitter atomic.Int64 // the thread that called Start last; see Isolate

	try    func(uintptr) bool // is reap; a new one for each call would cost memory
	pins   runtime.Pinner     // of the memory that the kernel reads
	open   int                // steps without a result
	err    error              // what the results so far say
	broken bool               // the kernel has left steps in the ring, so it must get no more
}

// Open returns a ring, or an error if the kernel is too old or does not allow one.
func Open() (*Ring, error) {
	if forbidden.Load() {
		return nil, errors.ErrUnsupported
	}
	var p params
	fd, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, ringEntries, uintptr(unsafe.Pointer(&p)), 0)
	if errno != 0 {
		return nil, os.NewSyscallError("io_uring_setup", errno)
	}
	err := unix.SetNonblock(int(fd), true) // so that Go's poller takes it
	r := &Ring{file: os.NewFile(fd, "io_uring"), fd: fd}
	if err == nil {
		err = r.share(int(fd), &p)
	}
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	register(r)
	return r, nil
}

// share maps the memory that the kernel and this process have in common.
func (r *Ring) share(fd int, p *params) (err error) {
	if p.features&oneMapping == 0 || p.features&ownWorkers == 0 {
		return errors.ErrUnsupported
	}
	const prot, flags = unix.PROT_READ | unix.PROT_WRITE, unix.MAP_SHARED | unix.MAP_POPULATE
	size := max(p.sq.array+4*p.sqEntries, p.cq.cqes+uint32(unsafe.Sizeof(cqe{}))*p.cqEntries)
	if r.rings, err = unix.Mmap(fd, 0, int(size), prot, flags); err != nil {
		return os.NewSyscallError("mmap", err)
	}
	if r.slots, err = unix.Mmap(fd, offsetSQEs, int(unsafe.Sizeof(sqe{}))*int(p.sqEntries), prot, flags); err != nil {
		return os.NewSyscallError("mmap", err)
	}
	word := func(at uint32) *uint32 { return (*uint32)(unsafe.Pointer(&r.rings[at])) }
	r.sqHead, r.sqTail, r.cqHead, r.cqTail = word(p.sq.head), word(p.sq.tail), word(p.cq.head), word(p.cq.tail)
	for i := range p.sqEntries {
		*word(p.sq.array + 4*i) = i
	}
	r.sqes = unsafe.Slice((*sqe)(unsafe.Pointer(&r.slots[0])), p.sqEntries)
	r.cqes = unsafe.Slice((*cqe)(unsafe.Pointer(&r.rings[p.cq.cqes])), p.cqEntries)
	r.try = r.reap
	r.raw, err = r.file.SyscallConn()
	return err
}

// Close ends the ring. Call Wait before, if steps were started.
func (r *Ring) Close() (err error) {
	unregister(r)
	for _, shared := range [][]byte{r.rings, r.slots} {
		if shared != nil {
			err = errors.Join(err, unix.Munmap(shared))
		}
	}
	r.rings, r.slots = nil, nil
	return errors.Join(err, r.file.Close())
}

// Start hands over up to four steps. Each is done only after the one before has succeeded. It never
// blocks, however the disk behaves: a worker of the kernel does them all. A write that began in this
// call could wait for the file system's journal. The caller must call Wait before it changes their
// data, closes their files, or starts others.
func (r *Ring) Start(steps ...Step) {
	if r.broken {
		r.err = ErrUndone
		return
	}
	tail := *r.sqTail
	for i, s := range steps {
		e := sqe{opcode: opFsync, flags: sqeAsync, detail: onlyData, fd: int32(s.FD)}
		if len(s.Data) > 0 {
			r.pins.Pin(&s.Data[0])
			e.opcode, e.detail, e.offset = opWrite, 0, uint64(s.At)
			e.addr, e.length = uint64(uintptr(unsafe.Pointer(&s.Data[0]))), uint32(len(s.Data))
		}
		if e.userData = uint64(len(s.Data)); i < len(steps)-1 { // the result of a whole step
			e.flags |= sqeLink
		}
		r.sqes[(tail+uint32(i))%uint32(len(r.sqes))] = e
	}
	atomic.StoreUint32(r.sqTail, tail+uint32(len(steps)))
	runtime.LockOSThread()
	r.submitter.Store(int64(unix.Gettid()))
	if taken, _, errno := unix.RawSyscall6(unix.SYS_IO_URING_ENTER, r.fd, uintptr(len(steps)), 0, 0, 0, 0); errno == 0 {
		r.open = int(taken)
	}
	runtime.UnlockOSThread()
	if r.broken = r.open < len(steps); r.broken {
		r.err = ErrUndone
	}
}

// Wait waits for the steps that were started, if any. An error other than ErrUndone is the disk's.
func (r *Ring) Wait() error {
	if !r.reap(r.fd) && r.raw.Read(r.try) != nil { // the poller has not taken the ring
		for !r.reap(r.fd) {
			_, _, _ = unix.Syscall6(unix.SYS_IO_URING_ENTER, r.fd, 0, 1, getEvents, 0, 0) // the loop tries again
		}
	}
	r.pins.Unpin()
	err := r.err
	r.err = nil
	return err
}

// reap takes the results that have come, and reports whether all have.
func (r *Ring) reap(uintptr) bool {
	head := *r.cqHead
	for tail := atomic.LoadUint32(r.cqTail); head != tail; head++ {
		e := &r.cqes[head%uint32(len(r.cqes))]
		r.open--
		switch errno := syscall.Errno(-e.result); {
		case int64(e.result) == int64(e.userData):
		case e.result < 0 && errno != unix.ECANCELED && errno != unix.EAGAIN && errno != unix.EINTR:
			r.err = errno
		case r.err == nil:
			r.err = ErrUndone
		}
	}
	atomic.StoreUint32(r.cqHead, head)
	return r.open == 0
}
