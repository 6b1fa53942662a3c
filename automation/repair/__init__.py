"""Brings functions back to their records: after an interrupted update, drift, a loss or a new setting."""
