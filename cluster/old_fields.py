"""`OldFields`: keeps the old names of renamed fields (`cluster.moved_names.ARGUMENTS`)."""

from typing import Any

import msgspec

from cluster.old_names import with_new_names


class OldFields(msgspec.StructMeta):
    """The metaclass of a struct whose constructor also takes the old names of its fields."""

    def __call__(self, *values: Any, **keywords: Any) -> Any:
        first = [base for base in self.__mro__ if isinstance(base, OldFields)][-1]
        return super().__call__(*values, **with_new_names(first.__module__, keywords))
