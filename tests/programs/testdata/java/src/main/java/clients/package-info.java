/** The Java programs of make clients. tests/harness/clients/DESIGN.md describes their protocols. */
package clients;
