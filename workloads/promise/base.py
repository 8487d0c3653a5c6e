"""`Promise`, the public base class of user-defined workloads.

A subclass declares the operations of an application's client, and rules that their answers must
meet, always or eventually. From that, Reprise builds the generator of the load, the final reads and
the checker.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any, ClassVar

from reprise.harness.errors import UserMistake
from reprise.harness.runner.test import Workload
from reprise.workloads.promise.calls import Call, CallView
from reprise.workloads.promise.checker import PromiseChecker
from reprise.workloads.promise.definition import define
from reprise.workloads.promise.load import PromiseLoad
from reprise.workloads.promise.parts import Action, Args_co


class Promise:
    """Operations of a client, and what must hold for their answers. See docs/workloads.md#promises.

    ::

        class Orders(Promise):
            place = operation(unique(), range(1, 9), weight=5)
            shipped = read()

            @eventually(shipped)
            def every_order_is_shipped(self, shipped: list[int]) -> None:
                for call in self.acknowledged(self.place):
                    assert call.args[0] in shipped
    """

    name: ClassVar[str] = ""
    """The name in verdicts and signatures; by default that of the class.

    Each assert has its own signature, such as ``orders: every-order-is-shipped (assert ...)``.
    """
    model: ClassVar[type | None] = None
    """A plain class with a method for each operation, which returns what the client must return.
    The history must be linearizable with respect to it.
    """
    _moment: CallView

    def __init_subclass__(cls, **more: Any) -> None:
        """Report mistakes while the line of the class is known."""
        super().__init_subclass__(**more)
        define(cls)

    def acknowledged(self, action: Action[Args_co]) -> list[Call[Args_co]]:
        """Return the calls of `action` that had succeeded before the judged call began."""
        return self._moment.acknowledged(self._name_of(action))

    def possible(self, action: Action[Args_co]) -> list[Call[Args_co]]:
        """Return the other calls of `action` that may have taken effect before the judged call
        ended: the acknowledged ones, the concurrent ones, and those of unknown outcome.
        """
        return self._moment.possible(self._name_of(action))

    def key(self, call: Call[Any]) -> Hashable:
        """Return what `call` is about, judging by its name and arguments. Each key gets an
        instance of the `model`, and is checked by itself.
        """
        return None

    @classmethod
    def workload(cls) -> Workload:
        """Return the promise as a workload for systems. Raises UserMistake if it is incomplete."""
        definition = define(cls)
        if not any(action.weight for action in definition.actions.values()):
            raise UserMistake(f"{cls.__name__} has no load; add a line like `put = operation()`")
        if not definition.rules and cls.model is None:
            raise UserMistake(
                f"{cls.__name__} checks nothing; add a rule with @always or @eventually, or a model"
            )
        checkers = (PromiseChecker(definition),)
        load = PromiseLoad(definition).generator()
        return Workload(name=definition.name, generator=load, checkers=checkers)

    def _name_of(self, action: object) -> str:
        if not isinstance(action, Action) or not hasattr(self, action.name):
            raise TypeError(f"name an operation of this promise as self.NAME, not as {action!r}")
        return action.name
