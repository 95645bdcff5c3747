import { type BrokerDuty, DUTY_OPTIONS } from '../../base/broker-duty.ts'
import { splitList } from '../../base/options.ts'
import { nodeOfReplica } from '../../base/replica-id.ts'
import type { BrokerImage } from './broker-image.ts'
import type { MetadataEvent } from './metadata-event.ts'
import type { MetadataImage } from './metadata-image.ts'
import { keptReplicas } from './partition-image.ts'

type Duties = ReadonlyMap<number, BrokerDuty>

/** The duties by the configs that say them, which are never changed. */
const known = new WeakMap<ReadonlyMap<string, string>, Duties>()

/** The brokers that are to have less than others; see DUTY_OPTIONS. */
export function dutiesOf(image: Pick<MetadataImage, 'brokerConfigs'>): Duties {
  const configs = image.brokerConfigs('')
  const before = known.get(configs)
  if (before !== undefined) return before
  const duties = new Map<number, BrokerDuty>()
  for (const [option, duty] of Object.entries(DUTY_OPTIONS))
    for (const id of splitList(configs.get(option) ?? '')) duties.set(Number(id), duty)
  known.set(configs, duties)
  return duties
}

/** Whether all replicas of a broker are to go to others. */
export function isToBeEmpty(duties: Duties, id: number): boolean {
  const duty = duties.get(id)
  return duty === 'draining' || duty === 'leaving'
}

/** The number of partitions of which a broker has to keep a replica. */
export function keptCountOn(id: number, { topics }: Pick<MetadataImage, 'topics'>): number {
  let count = 0
  for (const { partitions } of topics.values())
    for (const partition of partitions)
      if (keptReplicas(partition).some((kept) => nodeOfReplica(kept) === id)) count++
  return count
}

/**
 * The brokers that may vote on the metadata: not one that is to leave and has nothing left, which is about to be stopped for good. Before that it
 * keeps its vote, since it may never get rid of its replicas, and a cluster of three would go on with a single voter.
 */
export function votingBrokers(
  image: Pick<MetadataImage, 'brokers' | 'brokerConfigs' | 'topics'>,
): Pick<MetadataImage, 'brokers'> {
  const brokers = new Map(image.brokers)
  for (const [id, duty] of dutiesOf(image))
    if (duty === 'leaving' && keptCountOn(id, image) === 0) brokers.delete(id)
  return { brokers }
}

/** The brokers as the placement of replicas looks at them: one that is to have less is as one that is not heard. */
export function placeableBrokers(
  image: Pick<MetadataImage, 'brokers' | 'brokerConfigs'>,
): readonly BrokerImage[] {
  const duties = dutiesOf(image)
  return [...image.brokers.values()].map((broker) =>
    duties.has(broker.id) ? { ...broker, isFenced: true } : broker,
  )
}

/** The event by which a broker that is forgotten leaves no duty behind: another one may get its number. null: it had none. */
export function endOfDuties(
  brokerId: number,
  image: Pick<MetadataImage, 'brokerConfigs'>,
): MetadataEvent | null {
  const configs = image.brokerConfigs('')
  const changes = Object.keys(DUTY_OPTIONS).flatMap((option): [string, string | null][] => {
    const ids = splitList(configs.get(option) ?? '')
    const others = ids.filter((id) => Number(id) !== brokerId)
    return others.length === ids.length ? [] : [[option, others.length === 0 ? null : others.join(',')]]
  })
  return changes.length === 0 ? null : { kind: 'configs-changed', resource: 'broker', name: '', changes }
}
