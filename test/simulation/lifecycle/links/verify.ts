import { isError, type LinkProblem } from '../../../../src/broker/mirror/control/link-problem.ts'
import { Violation } from '../../cluster/violation.ts'
import type { Region } from '../../links/link-simulation.ts'
import { findDifference } from './checks.ts'
import { nameOf } from './model.ts'
import { LINK, type Pair } from './pair.ts'
import { hasStartGap, type Stops } from './stops.ts'

/** Runs `link verify` in the cluster that has the link. Resolves to its errors. */
async function verify(pair: Pair, region: Region): Promise<LinkProblem[]> {
  const startMs = pair.nowMs
  const request = { name: LINK, topics: null, bytesPerSecondMax: pair.pick([null, 20_000]) }
  let errors: LinkProblem[] = []
  pair.log('verify')
  await pair.eventually(async () => {
    const ageMsMax = Math.ceil(pair.nowMs - startMs)
    const result = await pair.attempt(
      pair.onLinks((client) => client.call('verify', { ...request, ageMsMax }), region),
    )
    if (result instanceof Error) return `link verify fails: ${result.message}`
    errors = result.problems.filter(isError)
    return result.isComplete ? null : `link verify does not complete: ${errors[0]?.message}`
  })
  pair.count(errors.length === 0 ? 'verified' : 'not verified')
  return errors
}

/** Checks that `link verify` reports exactly the topics that differ. The source must be fenced, and all brokers running. */
export async function verifyMirror(pair: Pair, stops: Stops): Promise<void> {
  await pair.eventually(async () => {
    // operations/links.md: a topic with a diverged partition gets no new partitions. The command must then report it.
    const stopped = new Set<string>()
    for (const address of pair.addresses) if (await stops.isStopped(address)) stopped.add(address.topic)
    const missing = pair.addresses.find(
      ({ topic, partition }) => !pair.mirror.leader(topic, partition) && !stopped.has(topic),
    )
    return missing ? `${nameOf(missing)} gets no mirror` : null
  })
  // Retention and compaction continue, so a difference can appear or vanish while the command runs.
  const suspects = new Set<string>()
  const addSuspects = async () => {
    for (const address of pair.addresses)
      if ((await stops.isStopped(address)) || hasStartGap(pair, address)) suspects.add(address.topic)
  }
  await addSuspects()
  const errors = await verify(pair, pair.mirror)
  await addSuspects()
  // A stopped partition, or a consumer of the mirror, can keep a group's offsets from being copied.
  const isExplained = ({ type, name }: LinkProblem) =>
    type === 'group'
      ? suspects.size > 0 || [...pair.localOffsets].some((text) => text.startsWith(`${name} `))
      : suspects.has(name)
  const unexplained = errors.find((error) => !isExplained(error))
  if (unexplained !== undefined)
    throw new Violation(`link verify fails without a cause: ${unexplained.name}: ${unexplained.message}`)
  for (const address of pair.addresses) {
    const difference = errors.some(({ name }) => name === address.topic)
      ? null
      : await findDifference(pair, address)
    if (difference !== null) throw new Violation(`link verify succeeds, but ${nameOf(address)} ${difference}`)
  }
}

/** Checks that `link verify` succeeds in a cluster that was promoted as planned, and has since become the source. */
export async function verifyPromoted(pair: Pair): Promise<void> {
  await pair.endFaults()
  // Each cluster now applies its own retention and compaction.
  await pair.sleep(pair.pick([0, 4_000, 20_000]))
  const [error] = await verify(pair, pair.source)
  if (error !== undefined)
    throw new Violation(`link verify fails after a promotion: ${error.name}: ${error.message}`)
}
