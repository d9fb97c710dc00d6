package snapshot

import (
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/move"
	"github.com/raftkv/raftkv/fsm/system"
)

// pending writes the incomplete chunked proposals, if any: a count, then for each its ID, total
// size, time of the last chunk and the bytes so far.
func (c *chunkWriter) pending(s *Frozen) {
	if len(s.Pending) == 0 {
		return
	}
	c.begin(secPending)
	c.uvarint(uint64(len(s.Pending)))
	for _, p := range s.Pending {
		c.uvarint(p.ID)
		c.uvarint(uint64(p.Size))
		c.varint(p.Last)
		put(c, p.Data)
	}
	c.end()
}

func (l *loader) readPending() {
	for n := l.uvarint(); n > 0 && l.err == nil; n-- {
		p := chunk.Part{ID: l.uvarint()}
		size := l.uvarint()
		p.Last = l.varint()
		have := l.uvarint()
		if l.err == nil && (size > chunk.MaxSize || have >= size) {
			l.corrupt("incomplete proposal has an invalid size")
			return
		}
		p.Size = int(size)
		if l.discard {
			l.skip(have)
			continue
		}
		l.stream(have, func(b []byte) { p.Data = l.extend(p.Data, b, have) })
		l.Pending = append(l.Pending, p)
	}
}

// Scripts is the replicated script cache.
type Scripts struct {
	// LastTime is the last TIME that a script saw, in microseconds.
	LastTime int64
	List     []Script
}

// Script is a cached script.
type Script struct {
	Text   []byte
	Loaded bool   // by SCRIPT LOAD
	Used   uint64 // index of the last entry that ran it
}

const flagLoaded = 1 // script flag

// scripts writes the script cache, unless it was never used: LastTime, a count, then each script's
// flags, last use and text.
func (c *chunkWriter) scripts(s *Frozen) {
	if len(s.Scripts.List) == 0 && s.Scripts.LastTime == 0 {
		return
	}
	c.begin(secScripts)
	c.varint(s.Scripts.LastTime)
	c.uvarint(uint64(len(s.Scripts.List)))
	for _, item := range s.Scripts.List {
		var flags byte
		if item.Loaded {
			flags = flagLoaded
		}
		c.byte(flags)
		c.uvarint(item.Used)
		put(c, item.Text)
	}
	c.end()
}

// maxScript is the maximum length of a script or library.
const maxScript = 1 << 20

func (l *loader) readScripts() {
	l.Scripts = Scripts{LastTime: l.varint()}
	for n := l.uvarint(); n > 0 && l.err == nil; n-- {
		item := Script{Loaded: l.flag(flagLoaded, "script"), Used: l.uvarint()}
		size := l.uvarint()
		if size > maxScript {
			l.corrupt("script too long")
			return
		}
		l.stream(size, func(b []byte) { item.Text = append(item.Text, b...) })
		l.Scripts.List = append(l.Scripts.List, item)
	}
}

// libraries writes the function libraries, if any: a count, then the code of each.
func (c *chunkWriter) libraries(s *Frozen) {
	if len(s.Libraries) == 0 {
		return
	}
	c.begin(secLibraries)
	c.uvarint(uint64(len(s.Libraries)))
	for _, code := range s.Libraries {
		put(c, code)
	}
	c.end()
	if slices.ContainsFunc(s.APIs, func(api byte) bool { return api != 0 }) {
		c.begin(secAPIs)
		put(c, s.APIs)
		c.end()
	}
}

func (l *loader) readAPIs() {
	size := l.uvarint()
	if size == 0 || size != uint64(len(l.Libraries)) {
		l.corrupt("script APIs do not match the libraries")
		return
	}
	l.stream(size, func(b []byte) { l.APIs = append(l.APIs, b...) })
}

func (l *loader) readLibraries() {
	for n := l.uvarint(); n > 0 && l.err == nil; n-- {
		size := l.uvarint()
		if size > maxScript {
			l.corrupt("library too long")
			return
		}
		var code []byte
		l.stream(size, func(b []byte) { code = append(code, b...) })
		l.Libraries = append(l.Libraries, code)
	}
}

// indexes writes the definitions of the search indexes and the dictionaries, if any, each with its length.
func (c *chunkWriter) indexes(s *Frozen) {
	catalog := s.Keys.Catalog()
	if catalog == nil {
		return
	}
	c.begin(secIndexes)
	for _, data := range catalog.Stored() {
		put(c, data)
	}
	for _, d := range catalog.Dictionaries() {
		put(c, d.Encode())
	}
	c.end()
}

func (l *loader) readIndexes() {
	for l.err == nil && l.more() {
		data := l.bytes(&l.text)
		if l.err != nil {
			return
		}
		catalog, err := l.Space.Catalog().Load(data)
		if err != nil {
			l.corrupt(fmt.Sprintf("%q", err))
		}
		l.Space.LoadCatalog(catalog)
	}
}

// replyCache writes the reply cache, unless it is empty, as a sequence of length-prefixed parts.
func (c *chunkWriter) replyCache(s *Frozen) {
	if s.ReplyCache.Empty() {
		return
	}
	c.begin(secDedup)
	s.ReplyCache.Parts(func(part []byte) bool {
		put(c, part)
		return c.err == nil
	})
	c.end()
}

func (l *loader) readDedup() {
	load := new(replycache.Validator).Load
	if !l.discard {
		l.ReplyCache = new(replycache.Store)
		load = l.ReplyCache.Load
	}
	for l.err == nil && l.more() {
		part := l.bytes(&l.text)
		if l.err != nil {
			return
		}
		if err := load(part); err != nil {
			l.corrupt(err.Error())
		}
	}
}

// imports writes the open imports, if any.
func (c *chunkWriter) imports(s *Frozen) {
	all := s.System.Imports()
	if len(all) == 0 {
		return
	}
	c.begin(secImports)
	c.uvarint(uint64(len(all)))
	for _, item := range all {
		put(c, item.Name)
		c.byte(byte(item.Mode))
		put(c, item.Owner)
		c.uvarint(item.Step)
		put(c, item.Position)
		c.varint(item.Seen)
		c.uvarint(item.Kept)
		c.uvarint(item.Failed)
		put(c, item.Failure)
	}
	c.end()
}

func (l *loader) readImports() {
	l.imports = []system.Import{}
	for n := l.uvarint(); n > 0 && l.err == nil; n-- {
		l.imports = append(l.imports, system.Import{
			Name: l.string(), Mode: system.ImportMode(l.byte()), Owner: l.string(), Step: l.uvarint(), Position: l.string(),
			Seen: l.varint(), Kept: l.uvarint(), Failed: l.uvarint(), Failure: l.string(),
		})
	}
}

// promotion writes the promotion that created the cluster, if any.
func (c *chunkWriter) promotion(s *Frozen) {
	if p := s.System.Promotion(); p != nil {
		c.begin(secPromotion)
		put(c, p.Encode())
		c.end()
	}
}

func (l *loader) readPromotion() {
	state, err := system.NewState(l.clusterID, l.version, nil, nil)
	if err == nil {
		l.promotion, err = system.DecodePromotion(l.bytes(&l.text))
	}
	if err != nil {
		l.corrupt(err.Error())
		return
	}
	l.createSpace(state.WithPromotion(l.promotion))
}

// timeline writes the timeline, if the history has branched.
func (c *chunkWriter) timeline(s *Frozen) {
	if t, stored := s.System.StoredTimeline(); stored {
		c.begin(secTimeline)
		put(c, t.Encode())
		c.end()
	}
}

func (l *loader) readTimeline() {
	var err error
	if l.timeline, err = system.DecodeTimeline(l.bytes(&l.text)); err != nil {
		l.corrupt(err.Error())
	}
}

// configs writes the members' recorded configurations, if any.
func (c *chunkWriter) configs(s *Frozen) {
	if configs := s.System.Configs(); configs != nil {
		c.begin(secConfigs)
		put(c, configs.Encode())
		c.end()
	}
}

func (l *loader) readConfigs() {
	var err error
	if l.configs, err = system.DecodeConfigs(l.bytes(&l.text)); err != nil {
		l.corrupt(err.Error())
	}
}

// shards writes the sharding state, if any.
func (c *chunkWriter) shards(s *Frozen) {
	if state := s.System.Shards(); state != nil {
		c.begin(secShards)
		put(c, state.Encode())
		c.end()
	}
}

func (l *loader) readShards() {
	state, err := system.NewState(l.clusterID, l.version, nil, nil)
	if err == nil {
		l.shards, err = shard.Decode(l.bytes(&l.text))
	}
	if err != nil {
		l.corrupt(err.Error())
		return
	}
	l.createSpace(state.WithPromotion(l.promotion).WithShards(l.shards))
}

func (c *chunkWriter) arriving(s *Frozen) {
	if len(s.Arriving) == 0 {
		return
	}
	c.begin(secArriving)
	for _, data := range s.Arriving {
		put(c, data)
	}
	c.end()
}

// readArriving rebuilds a partial value. Validation does not parse it, because that would take its full memory,
// and the same parser has accepted these bytes in Apply.
func (l *loader) readArriving() {
	if l.shards == nil || l.shards.In == nil || l.shards.In.Sealed {
		l.corrupt("a key is arriving outside a slot move")
		return
	}
	if l.discard {
		l.skipSection()
		return
	}
	l.Receiver = move.NewReceiver(l.Space, l.shards.In.Offset)
	for l.err == nil && !l.atEnd() {
		if err := l.Receiver.Resume(l.bytes(&l.text)); err != nil && l.err == nil {
			l.corrupt("arriving key: " + err.Error())
		}
	}
}
