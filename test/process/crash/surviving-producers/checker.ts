import { checkHistory, nameOf } from '../checker.ts'
import type { FinalRecord, WrittenValue } from '../history.ts'
import { type Violation, Violations } from '../violations.ts'

/** A transactional record is `acked` by its commit, and `aborted` if its producer never attempts the commit. */
export interface ProducerEvent extends WrittenValue {
  readonly kind: 'sent' | 'acked' | 'aborted'
  readonly ms: number
  /** Negative if unknown. */
  readonly offset: number
}

/** The Unix times of a switch between two clusters. */
interface SwitchTimes {
  /** Records acknowledged since then may be lost. Infinite for a planned switch. */
  readonly lossFromMs: number
  /** Acknowledgements since then are from the new cluster. */
  readonly movedMs: number
  /** The log need not have the records acknowledged since then. */
  readonly readMs: number
}

/**
 * Checks the committed records of the new cluster after a switch. `lost` has the acknowledgements that the switch
 * has lost as permitted, which the caller must omit from later checks.
 */
export function checkSwitch(
  history: readonly ProducerEvent[],
  log: ReadonlyMap<number, readonly FinalRecord[]>,
  { lossFromMs, movedMs, readMs }: SwitchTimes,
): { readonly violations: Violation[]; readonly lost: ReadonlySet<ProducerEvent> } {
  const visible = new Set([...log.values()].flat().map(({ written }) => written && nameOf(written)))
  const aborted = new Violations<'aborted-visible'>()
  const lost = new Set<ProducerEvent>()
  const required = history.flatMap((event) => {
    const { kind, ms } = event
    const isVisible = visible.has(nameOf(event))
    if (kind === 'aborted' && isVisible) aborted.report('aborted-visible', nameOf(event))
    if (kind === 'acked' && !isVisible && ms >= lossFromMs && ms < movedMs) lost.add(event)
    return kind === 'aborted' || lost.has(event) || (kind === 'acked' && ms >= readMs)
      ? []
      : { ...event, kind }
  })
  // Transaction markers and aborted records leave gaps.
  const violations = checkHistory(required, log).filter(({ rule }) => rule !== 'gap')
  return { violations: [...violations, ...aborted.list()], lost }
}
