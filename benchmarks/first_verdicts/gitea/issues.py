"""An issue that Gitea has created keeps its number and its title, and is listed once."""

from reprise import Promise, always, operation, read, result_of, unique


class Issues(Promise):
    """The whole list takes many pages, so it is read only at the end."""

    create = operation(unique(), weight=2)
    title = read(result_of(create), weight=2)
    titles = read(weight=0)

    @always(title)
    def an_issue_keeps_its_number_and_title(self, found: int | None, number: int) -> None:
        for call in self.acknowledged(self.create):
            if call.result == number:
                assert found == call.args[0], f"issue {number}, {call.args[0]}, reads as {found}"

    @always(titles)
    def every_created_issue_is_listed(self, found: list[int]) -> None:
        lost = {call.args[0] for call in self.acknowledged(self.create)} - set(found)
        assert not lost

    @always(titles)
    def no_issue_is_invented_or_doubled(self, found: list[int]) -> None:
        assert set(found) <= {call.args[0] for call in self.possible(self.create)}
        assert len(found) == len(set(found))
