"""Benchmarks, run by `make bench`. No other package imports this one."""
