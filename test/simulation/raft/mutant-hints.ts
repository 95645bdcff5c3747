/** The seed that last found each core mutant that takes hundreds of seeds to find. */
const SEEDS: Readonly<Record<string, number>> = {
  'membership changes overlap': 5542,
  'a membership change skips joint consensus': 5876,
  'joint consensus requires only the new voters': 480,
  'joint consensus ends before it is committed': 5876,
  'one of two voters decides alone while the other is only offline': 5357,
  'a damaged voter elects a required candidate whose configuration may be stale': 960,
  'a replica with an unreadable log votes for any candidate': 1128,
  'an unfinished membership change is assumed to be known to all voters': 960,
  'only the new voters confirm that a candidate log is complete': 960,
  'only the old voters confirm that a candidate log is complete': 944,
  'a permanently lost voter is excluded from voter sets of any size': 423,
  'voting compares last batches and ignores empty terms': 696,
  'a vote is sent before it is durable': 5719,
}

/** Extra harness arguments by mutant name. If a hint misses its mutant, the full search runs. */
export const MUTANT_HINTS = Object.fromEntries(
  Object.entries(SEEDS).map(([name, seed]) => [name, ['--seed', `${seed}`, '--runs', '1']]),
)
