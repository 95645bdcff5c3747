/**
 * Terms that are left out where a log goes on from a copy that may lack its end, after a restore or a loss: no other replica has come so far, so
 * that none outranks the copy.
 */
export const TERMS_SKIPPED = 1000

const NUMBERS_OF_AN_ERA = 1e12
/** Beyond it numbers would soon not be exact. */
const ERA_MAX = 8_000

/**
 * Where numbers that must never be given twice (producer ids, fencing tokens) go on at the least, under a leader of this term. The log says how
 * far they have come, but one whose terms were skipped may have lost that. Such a one is beyond all that the lost log gave, unless that had
 * 500 further elections, or gave a million millions. 0 for the first 500 terms.
 */
export function leastNumberIn(term: number): number {
  return Math.min(Math.floor(term / (TERMS_SKIPPED / 2)), ERA_MAX) * NUMBERS_OF_AN_ERA
}
