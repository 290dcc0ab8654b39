"""Compares the answers of `run` about one result: its first sentences, its table, `--threshold` and `explain`."""

import re

DEAD = r"were declared dead|was declared dead|considered dead at the end"
# A count that should be 0, the label of its row, the sentences that say that it is not 0, and those that say that it is.
COUNTS = [
    ("false-positives", "False positives of live nodes", DEAD, None),
    ("unnoticed", "Dead nodes that some node missed", r"missed .* dead nodes?", r"All nodes know that a node is dead"),
    ("missing", "Writes that some node lacked at the end", r"lacked .* writes?", r"writes? reach(es)? all nodes"),
]
# The options that make `run` check these counts.
LIMITS = [part for name, *_ in COUNTS for part in ("--threshold", f"{name} <= 0")]
# A sentence about an event that happened, and the row with its time.
TIMES = [
    (r"The cluster had healed (.*?) after the fault", "Recovery after the end of a fault"),
    (r"All nodes know that a node is dead after (.*?)\.(?= |$)", "Detection (all nodes know of a death), p50"),
    (r"A write reaches all nodes after (.*?)\.(?= |$)", "Convergence (all nodes have a write), p50"),
    (r"All nodes act on a proposed value after (.*?)\.(?= |$)", "All nodes act on a value, p50"),
]
NOTHING = "nothing went wrong"


def contradictions(variant, printed, explained):
    """Returns a text for each contradiction. `printed` is the finished `run`, and `explained` the finished `explain`, if there is one."""
    words, _, table = printed.stdout.partition("\n\n")
    # The first sentence stands above the table, and the others below it.
    below = table.partition("\n\n")[2].partition("Verdict:")[0]
    words = " ".join(f"{words} {below}".split())
    found = []
    for name, label, bad, good in COUNTS:
        count = number(row(table, label))
        is_broken = re.search(rf"{name} <= 0 is not kept: .* is ", printed.stderr)
        if count is None:
            continue
        if bool(is_broken) != (count > 0):
            found.append(f"{label}: {count} in the table, but --threshold says otherwise")
        if count > 0 and not re.search(bad, words):
            found.append(f"{label}: {count} in the table, but no sentence says it: {words}")
        if count == 0 and re.search(bad, words) or count > 0 and good and re.search(good, words):
            found.append(f"{label}: {count} in the table, but the sentences say: {words}")
        if count > 0 and explained and NOTHING in explained.stderr:
            found.append(f"{label}: {count} in the table, but explain says that {NOTHING}")
    deaths = number(row(table, COUNTS[0][1]))
    if deaths and (stated := stated_deaths(words)) not in (None, deaths):
        found.append(f"{deaths} false positives in the table, but {stated} in the sentence: {words}")
    for sentence, label in TIMES:
        time, cell = re.search(sentence, words), row(table, label)
        # With few cases, the sentence has the slowest one, and the row has the median.
        if time and cell and cell != time[1] and "in the slowest of" not in time[1]:
            found.append(f"{label}: {cell} in the table, but the sentence says {time[1]}")
    if "had healed" in words and variant["membership"]["wrongly_gone_pairs"]:
        found.append(f"live nodes are considered dead at the end, but the sentences say: {words}")
    if explained and "nothing happened" in explained.stdout:
        found.append(f"explain knows no event: {explained.stdout.strip()}")
    return found


def row(table, label):
    """The cell of the row with this label, without the difference between seeds."""
    line = re.search(rf"^{re.escape(label)}  +(.+)$", table, re.M)
    return line and re.sub(r" ±.*", "", line[1].strip())


def number(cell):
    return int(cell.replace(",", "")) if cell and re.fullmatch(r"[\d,]+", cell) else None


def stated_deaths(words):
    """The number of live nodes that the sentences call dead. `None` if no sentence counts them."""
    counts = re.findall(r"([\d,]+) (?:healthy|live) nodes? [^.]*?declared dead|([\d,]+) (?:other )?nodes? [^.]*?also declared dead|([\d,]+) more nodes?", words)
    return sum(number("".join(count)) for count in counts) if counts else None
