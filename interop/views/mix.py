"""Random queries: forms that all have the same columns, nested in each other. README.md explains the fields."""

import re
from dataclasses import dataclass
from random import Random


@dataclass
class Mix:
    count: int
    depth: int
    families: list[list[str]]
    forms: list[str]
    options: str
    refusals: list[str]

    def queries(self, dice: Random) -> list[str]:
        return [self.query(dice.randint(2, self.depth), dice.choice(self.families), dice) for _ in range(self.count)]

    def query(self, depth: int, leaves: list[str], dice: Random) -> str:
        form = re.sub(r"\[(.*?)]", lambda choice: dice.choice(choice[1].split("|")), dice.choice(self.forms if depth else leaves))
        depths = [dice.randrange(depth) if hole else depth - 1 for hole in range(form.count("{}"))]
        dice.shuffle(depths)
        return form.format(*(f"({self.query(below, leaves, dice)})" for below in depths))
