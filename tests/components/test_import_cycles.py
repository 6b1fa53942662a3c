"""Tests for import cycles, including the TYPE_CHECKING imports that the import contracts ignore."""

import graphlib

import grimp


def test_components_have_no_import_cycles() -> None:
    graph = grimp.build_graph("components", exclude_type_checking_imports=False, cache_dir=None)
    imports = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}

    assert imports["components.settings"], "this package has only TYPE_CHECKING imports"
    graphlib.TopologicalSorter(imports).prepare()  # Raises CycleError with the modules of a cycle.
