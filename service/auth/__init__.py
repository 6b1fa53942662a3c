"""Credentials and their holders: tokens, sessions, identities, signatures, and what each may see."""
