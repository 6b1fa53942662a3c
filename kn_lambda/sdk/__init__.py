"""`kn_lambda.Client` and its errors. Import them from `kn_lambda`.

This code runs in other programs, so it imports neither the terminal's code nor the platform's packages.
"""
