"""The programs in the pod of a trial (`components/manifests/trial.py`), and how they judge answers.

`guard` waits until the pod reaches nothing. `caller` makes past calls with the old code, with the old code
again, and with the new one. `comparison` judges each call, by what `variation` has learnt of the old code.
"""
