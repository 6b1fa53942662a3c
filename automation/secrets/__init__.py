"""The secrets of functions, with their owners and changes, and the API tokens that users create."""
