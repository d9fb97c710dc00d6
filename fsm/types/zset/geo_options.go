package zset

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/internal/base/geo"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// searchForm is the syntax that specifies the search area.
type searchForm uint8

const (
	aroundPoint  searchForm = iota // GEORADIUS: a position and a radius
	aroundMember                   // GEORADIUSBYMEMBER: a member and a radius
	byOptions                      // GEOSEARCH
)

// geoSearch holds the arguments of a search.
type geoSearch struct {
	form     searchForm
	readOnly bool   // STORE and STOREDIST are not allowed
	name     []byte // command name as sent by the client
	polygons bool   // the cluster version allows BYPOLYGON

	storeKey  []byte // destination, or nil
	storeDist bool   // store distances as scores

	z                               *Set // nil if the key is missing
	area                            geo.Area
	withDist, withHash, withCoord   bool
	fromMember, fromPoint, byRadius bool
	count                           int64 // 0 means no limit
	any                             bool
	sort                            int // 1 for nearest first, -1 for farthest first
}

// parse parses the arguments. args[1] is the source key. Source: redis/src/geo.c:georadiusGeneric.
func (s *geoSearch) parse(v *keyspace.View, args command.Args) error {
	if s.name == nil {
		s.name = args[0]
	}
	s.polygons = v.ClusterVersion >= feature.Redis88
	z, ok, err := keyspace.Find[*Set](v, args[1])
	if err != nil {
		return err
	}
	if ok {
		s.z = z
	}
	options := args[2:]
	command.SpendOnNumbers(v, options...)
	switch s.form {
	case aroundPoint:
		if s.area.Center, err = parsePoint(args[2:]); err == nil {
			err = s.parseRadius(args[4:])
		}
		options = args[6:]
	case aroundMember:
		if s.z != nil { // for a missing key, only the options are validated
			if err = s.centerOnMember(args[2]); err == nil {
				err = s.parseRadius(args[3:])
			}
		}
		options = args[5:]
	}
	for err == nil && len(options) > 0 {
		var consumed int
		if consumed, err = s.parseOption(options); err == nil {
			options = options[consumed:]
		}
	}
	if err != nil {
		return err
	}
	if err := s.check(); err != nil {
		return err
	}
	return s.preparePolygon(v)
}

// check rejects incompatible options.
func (s *geoSearch) check() error {
	stores := s.storeKey != nil
	switch {
	case stores && (s.withDist || s.withHash || s.withCoord) && s.form == byOptions:
		return errGeoSearchStoreWith
	case stores && (s.withDist || s.withHash || s.withCoord):
		return errGeoStoreWith
	case s.area.Vertices != nil: // a polygon is its own center and shape
	case s.form == byOptions && !s.fromMember && !s.fromPoint:
		return errExactlyOne("FROMMEMBER or FROMLONLAT", s.name)
	case s.form == byOptions && !s.byRadius && !s.area.Box:
		return errExactlyOne("BYRADIUS and BYBOX", s.name)
	}
	if s.any && s.count == 0 {
		return errGeoAny
	}
	return nil
}

// parseOption parses one option and returns the number of arguments consumed.
func (s *geoSearch) parseOption(args command.Args) (consumed int, err error) {
	isRadiusForm := s.form != byOptions
	switch more := len(args) - 1; {
	case command.Is(args[0], "WITHDIST"):
		s.withDist = true
	case command.Is(args[0], "WITHHASH"):
		s.withHash = true
	case command.Is(args[0], "WITHCOORD"):
		s.withCoord = true
	case command.Is(args[0], "ANY"):
		s.any = true
	case command.Is(args[0], "ASC"):
		s.sort = 1
	case command.Is(args[0], "DESC"):
		s.sort = -1
	case command.Is(args[0], "COUNT") && more >= 1:
		if s.count, err = command.ParseInt(args[1]); err == nil && s.count <= 0 {
			err = errGeoCount
		}
		return 2, err
	case command.Is(args[0], "STORE") && more >= 1 && isRadiusForm && !s.readOnly:
		s.storeKey, s.storeDist = args[1], false
		return 2, nil
	case command.Is(args[0], "STOREDIST") && more >= 1 && isRadiusForm && !s.readOnly:
		s.storeKey, s.storeDist = args[1], true
		return 2, nil
	case command.Is(args[0], "STOREDIST") && !isRadiusForm && s.storeKey != nil:
		s.storeDist = true
	default:
		return s.parseAreaOption(args)
	}
	return 1, nil
}

// parseAreaOption is like parseOption, for the GEOSEARCH options that define the search area.
func (s *geoSearch) parseAreaOption(args command.Args) (consumed int, err error) {
	more := len(args) - 1
	switch {
	case s.form != byOptions:
	case command.Is(args[0], "BYPOLYGON") && more >= 2 && s.polygons && !s.fromMember && !s.fromPoint && !s.byRadius && !s.area.Box:
		return s.parsePolygon(args[1:])
	case s.area.Vertices != nil:
	case command.Is(args[0], "FROMMEMBER") && more >= 1 && !s.fromPoint:
		s.fromMember = true
		if s.z != nil { // a missing key has no members to look up
			err = s.centerOnMember(args[1])
		}
		return 2, err
	case command.Is(args[0], "FROMLONLAT") && more >= 2 && !s.fromMember:
		s.fromPoint = true
		s.area.Center, err = parsePoint(args[1:])
		return 3, err
	case command.Is(args[0], "BYRADIUS") && more >= 2 && !s.area.Box:
		s.byRadius = true
		return 3, s.parseRadius(args[1:])
	case command.Is(args[0], "BYBOX") && more >= 3 && !s.byRadius:
		s.area.Box = true
		return 4, s.parseBox(args[1:])
	}
	return 0, resp.ErrSyntax
}

// centerOnMember centers the search on a member's position.
func (s *geoSearch) centerOnMember(member []byte) error {
	score, ok := s.z.Score(member)
	if !ok {
		return errGeoMember
	}
	s.area.Center = geo.FromScore(score)
	return nil
}

// parseRadius parses a radius and its unit.
func (s *geoSearch) parseRadius(args command.Args) (err error) {
	if s.area.Radius, err = cfloat.ParseDoubleOr(args[0], errGeoRadius); err != nil {
		return err
	}
	if s.area.Radius < 0 {
		return errGeoNegative
	}
	s.area.Unit, err = parseUnit(args[1])
	return err
}

// parseBox parses a width, a height and their unit.
func (s *geoSearch) parseBox(args command.Args) (err error) {
	if s.area.Width, err = cfloat.ParseDoubleOr(args[0], errGeoWidth); err != nil {
		return err
	}
	if s.area.Height, err = cfloat.ParseDoubleOr(args[1], errGeoHeight); err != nil {
		return err
	}
	if s.area.Width < 0 || s.area.Height < 0 {
		return errGeoBox
	}
	s.area.Unit, err = parseUnit(args[2])
	return err
}
