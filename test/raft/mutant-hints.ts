/** The seed that last found each core mutant that takes hundreds of seeds to find. */
const SEEDS: Readonly<Record<string, number>> = {
  'voters change again while they change': 5542,
  'voters are replaced in one step': 5876,
  'of two sets of voters only the new one is asked': 480,
  'a change of voters ends before its beginning is committed': 5876,
  'of two voters one decides alone though the other is only away': 5357,
  'a damaged voter elects who is needed, though others may have led since without the change that says so': 960,
  'who holds what others cannot be sent votes for anybody': 1128,
  'a change of voters that is under way is taken to have begun for all': 960,
  'the new voters alone vouch for a candidate': 960,
  'the old voters alone vouch for a candidate': 944,
  'a voter that is gone is left out of three as of two': 423,
  'votes go by the last batch: empty terms count for nothing': 696,
  'a vote leaves before it is on stable storage': 5719,
}

/** See `Finder.hints`. */
export const MUTANT_HINTS = Object.fromEntries(
  Object.entries(SEEDS).map(([name, seed]) => [name, ['--seed', `${seed}`, '--seeds', '1']]),
)
