// Drives hnswlib on one thread.
//
// usage: hnswlib FILE VECTORS QUERIES DIM K M EF_CONSTRUCTION
//
// FILE holds the unit vectors and then the queries, as float32. Each line of input is "build", "exact"
// or "search EF". Each line of output has the CPU seconds that this took, and then K IDs per query.
#include <hnswlib/hnswlib.h>

#include <ctime>
#include <fstream>
#include <iostream>
#include <string>
#include <vector>

int main(int argc, char **argv) {
	if (argc != 8) return 2;
	auto number = [&](int i) { return std::stoul(argv[i]); };
	size_t vectors = number(2), queries = number(3), dim = number(4), k = number(5);
	std::vector<float> data((vectors + queries) * dim);
	if (!std::ifstream(argv[1], std::ios::binary).read(reinterpret_cast<char *>(data.data()), data.size() * sizeof(float))) return 1;

	hnswlib::InnerProductSpace space(dim);
	hnswlib::HierarchicalNSW<float> graph(&space, vectors, number(6), number(7));
	std::vector<size_t> ids;
	auto fill = [&](auto &index) {
		for (size_t i = 0; i < vectors; i++) index.addPoint(&data[i * dim], i);
	};
	auto search = [&](auto &index) {
		for (size_t i = vectors; i < vectors + queries; i++)
			for (auto hits = index.searchKnn(&data[i * dim], k); !hits.empty(); hits.pop()) ids.push_back(hits.top().second);
	};
	for (std::string command; std::cin >> command; ids.clear()) {
		std::clock_t start = std::clock();
		if (command == "build") {
			fill(graph);
		} else if (command == "exact") {
			hnswlib::BruteforceSearch<float> flat(&space, vectors);
			fill(flat);
			search(flat);
		} else {
			size_t ef;
			std::cin >> ef;
			graph.setEf(ef);
			search(graph);
		}
		std::cout << double(std::clock() - start) / CLOCKS_PER_SEC;
		for (size_t id : ids) std::cout << ' ' << id;
		std::cout << std::endl;
	}
}
