import { countBy } from '../../../../base/collections.ts'
import type { Assignor } from './assignor.ts'
import { assignRange } from './range.ts'
import { assignUniform } from './uniform.ts'

/** The assignors that consumers can name in `group.remote.assignor`. */
export const CONSUMER_ASSIGNORS: ReadonlyMap<string, Assignor> = new Map([
  ['uniform', assignUniform],
  ['range', assignRange],
])

/** Returns the enabled assignor that most members name. A tie goes to the one that is listed first. */
export function electAssignor(votes: Iterable<string | null>, enabled: readonly string[]): string {
  const counts = countBy(votes)
  return enabled.reduce((best, name) => ((counts.get(name) ?? 0) > (counts.get(best) ?? 0) ? name : best))
}
