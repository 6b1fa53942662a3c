"""The lifecycle policy of an ECR repository, and the warning before it is full."""

from typing import Final

from components.manifests.metadata import Manifest

_DEFAULT_QUOTA: Final = 100_000
WARNING_IMAGES: Final = _DEFAULT_QUOTA // 2
REMEDY: Final = "set or lower registryUnusedImageMinutes; see docs/operations/maintenance.md#image-cleanup"


def describe_count(count: int) -> str:
    """Compare the number of images in a repository with its quota."""
    return f"the ECR repository has {count:,} images; by default, builds fail at {_DEFAULT_QUOTA:,}"


def expiry(days: int, untagged_days: int = 0) -> Manifest:
    """Return an ECR lifecycle policy that expires all images after `days`, and untagged ones sooner.

    Days are counted from the push, and 0 omits a rule. ECR rejects a policy without rules. The rule that
    matches any image must have the lowest priority (ECR, "Lifecycle policies").
    """
    ages = [("untagged images", "untagged", untagged_days)] if untagged_days else []
    ages += [(f"images older than {days} days", "any", days)] if days else []
    rules = []
    for priority, (description, tags, age) in enumerate(ages, 1):
        selection = {
            "tagStatus": tags,
            "countType": "sinceImagePushed",
            "countUnit": "days",
            "countNumber": age,
        }
        rule = {"rulePriority": priority, "description": description, "selection": selection}
        rules.append({**rule, "action": {"type": "expire"}})
    return {"rules": rules}
