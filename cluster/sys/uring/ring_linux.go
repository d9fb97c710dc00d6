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

// Constants and structures from linux/io_uring.h.
const (
	opFsync = 3
	opWrite = 23

	sqeLink           = 1 << 2
	sqeAsync          = 1 << 4
	fsyncDatasync     = 1
	enterGetEvents    = 1 // makes io_uring_enter wait
	offsetSQEs        = 0x10000000
	featSingleMmap    = 1 << 0
	featNativeWorkers = 1 << 9 // added in Linux 5.12, which has every other feature used here
)

type params struct {
	sqEntries, cqEntries, _, _, _, features uint32
	_                                       [4]uint32
	sq                                      struct{ head, tail, _, _, _, _, array, _, _, _ uint32 }
	cq                                      struct{ head, tail, _, _, _, cqes, _, _, _, _ uint32 }
}

type sqe struct {
	opcode, flags   uint8
	_               uint16
	fd              int32
	offset, addr    uint64
	length, opFlags uint32
	userData        uint64
	_               [3]uint64
}

type cqe struct {
	userData uint64
	result   int32
	_        uint32
}

// Ring is an io_uring instance. It implements Queue.
type Ring struct {
	file         *os.File
	raw          syscall.RawConn
	fd           uintptr
	rings, slots []byte // shared with the kernel

	sqHead, sqTail, cqHead, cqTail *uint32
	sqes                           []sqe
	cqes                           []cqe

	submitter atomic.Int64 // ID of the thread that last called Start; see Isolate

	reapFunc func(uintptr) bool // r.reap, cached to avoid an allocation per Wait
	pins     runtime.Pinner     // buffers that the kernel is reading
	inFlight int                // operations not yet completed
	err      error              // result of the completions so far
	broken   bool               // a submission was left in the queue, so the ring is unusable
}

// Open creates a ring. It fails if the kernel is too old or io_uring is disabled.
func Open() (*Ring, error) {
	if Mode(mode.Load()) != RingOrWorker {
		return nil, errors.ErrUnsupported
	}
	var p params
	fd, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, maxOps, uintptr(unsafe.Pointer(&p)), 0)
	if errno != 0 {
		return nil, os.NewSyscallError("io_uring_setup", errno)
	}
	err := unix.SetNonblock(int(fd), true) // so that the netpoller accepts it
	r := &Ring{file: os.NewFile(fd, "io_uring"), fd: fd}
	if err == nil {
		err = r.mmap(int(fd), &p)
	}
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	register(r)
	return r, nil
}

// mmap maps the submission and completion queues.
func (r *Ring) mmap(fd int, p *params) (err error) {
	if p.features&featSingleMmap == 0 || p.features&featNativeWorkers == 0 {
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
	r.reapFunc = r.reap
	r.raw, err = r.file.SyscallConn()
	return err
}

// Close implements Queue.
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

// Start implements Queue. IOSQE_ASYNC hands every operation to a kernel worker, because an inline write
// could wait for the file system's journal.
func (r *Ring) Start(ops ...Op) {
	if r.broken {
		r.err = ErrIncomplete
		return
	}
	tail := *r.sqTail
	for i, s := range ops {
		e := sqe{opcode: opFsync, flags: sqeAsync, opFlags: fsyncDatasync, fd: int32(s.FD)}
		if len(s.Data) > 0 {
			r.pins.Pin(&s.Data[0])
			e.opcode, e.opFlags, e.offset = opWrite, 0, uint64(s.At)
			e.addr, e.length = uint64(uintptr(unsafe.Pointer(&s.Data[0]))), uint32(len(s.Data))
		}
		if e.userData = uint64(len(s.Data)); i < len(ops)-1 { // userData is the expected result
			e.flags |= sqeLink
		}
		r.sqes[(tail+uint32(i))%uint32(len(r.sqes))] = e
	}
	atomic.StoreUint32(r.sqTail, tail+uint32(len(ops)))
	runtime.LockOSThread()
	r.submitter.Store(int64(unix.Gettid()))
	if taken, _, errno := unix.RawSyscall6(unix.SYS_IO_URING_ENTER, r.fd, uintptr(len(ops)), 0, 0, 0, 0); errno == 0 {
		r.inFlight = int(taken)
	}
	runtime.UnlockOSThread()
	if r.broken = r.inFlight < len(ops); r.broken {
		r.err = ErrIncomplete
	}
}

// Wait implements Queue.
func (r *Ring) Wait() error {
	if !r.reap(r.fd) && r.raw.Read(r.reapFunc) != nil { // the netpoller rejected the ring
		for !r.reap(r.fd) {
			_, _, _ = unix.Syscall6(unix.SYS_IO_URING_ENTER, r.fd, 0, 1, enterGetEvents, 0, 0) // retried by the loop
		}
	}
	r.pins.Unpin()
	err := r.err
	r.err = nil
	return err
}

// reap consumes the available completions and reports whether all operations are done.
func (r *Ring) reap(uintptr) bool {
	head := *r.cqHead
	for tail := atomic.LoadUint32(r.cqTail); head != tail; head++ {
		e := &r.cqes[head%uint32(len(r.cqes))]
		r.inFlight--
		switch errno := syscall.Errno(-e.result); {
		case int64(e.result) == int64(e.userData):
		case e.result < 0 && errno != unix.ECANCELED && errno != unix.EAGAIN && errno != unix.EINTR:
			r.err = errno
		case r.err == nil:
			r.err = ErrIncomplete
		}
	}
	atomic.StoreUint32(r.cqHead, head)
	return r.inFlight == 0
}
