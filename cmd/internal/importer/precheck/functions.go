package precheck

import (
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/script"
)

// checkLibraries loads each function library as RaftKV would. Unlike the trial copy, it names every
// library that fails, and does not depend on FUNCTION DUMP.
func (s *checker) checkLibraries(n *node) {
	list, ok := n.try("FUNCTION", "LIST", "WITHCODE")
	if !ok && number(n.info["number_of_libraries"]) > 0 {
		s.add(unchecked, "Whether RaftKV can load the function libraries: FUNCTION LIST is refused.")
	}
	var loaded script.Libraries
	for _, l := range list.Elems {
		if _, err := loaded.Load(field(l, "library_code").Str, script.APIOf(feature.Newest), false); err != nil {
			s.add(blocker, "RaftKV cannot load the function library %s: %s. Change or delete it; see raftkv help scripts.",
				escape(field(l, "library_name").Text()), escape(err.Error()))
		}
	}
}
