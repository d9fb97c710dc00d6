/** Applications that tests/programs runs against RaftKV. */
package programs;
