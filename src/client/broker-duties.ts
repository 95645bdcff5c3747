import { type BrokerDuty, DUTY_OPTIONS } from '../base/broker-duty.ts'
import { splitList } from '../base/options.ts'
import { isKafkaError } from './client-error.ts'
import type { Cluster } from './cluster.ts'
import { alterConfigs, type ConfigChange, type ConfigResource, describeConfigs } from './config-admin.ts'

const EVERY_BROKER: ConfigResource = { kind: 'broker', name: '' }
const TRIES = 5
const OPTIONS = Object.keys(DUTY_OPTIONS) as (keyof typeof DUTY_OPTIONS)[]

/** The brokers that are to have less than others; see DUTY_OPTIONS. None of a Kafka, or for who may not see configs. Throws KafkaError. */
export async function brokerDuties(cluster: Cluster): Promise<ReadonlyMap<number, BrokerDuty>> {
  const duties = new Map<number, BrokerDuty>()
  const lists = await numbersByOption(cluster).catch((error: unknown) => {
    if (isKafkaError(error, 'CLUSTER_AUTHORIZATION_FAILED')) return new Map<string, readonly string[]>()
    throw error
  })
  for (const option of OPTIONS)
    for (const id of lists.get(option) ?? []) duties.set(Number(id), DUTY_OPTIONS[option])
  return duties
}

/** Gives a broker a duty instead of the one that it has; null: none. The cluster goes by it from then on. Throws KafkaError. */
export async function giveDuty(cluster: Cluster, brokerId: number, duty: BrokerDuty | null): Promise<void> {
  const id = String(brokerId)
  // Whatever it has: the broker that would be asked for that may not have heard of the last change.
  const changes = new Map<string, ConfigChange>(
    OPTIONS.map((option) => [option, DUTY_OPTIONS[option] === duty ? { append: id } : { subtract: id }]),
  )
  for (let triesLeft = TRIES; ; ) {
    try {
      return await alterConfigs(cluster, EVERY_BROKER, changes)
    } catch (error) {
      if (--triesLeft === 0 || !isKafkaError(error, 'REQUEST_TIMED_OUT')) throw error
    }
  }
}

async function numbersByOption(cluster: Cluster): Promise<ReadonlyMap<string, readonly string[]>> {
  const entries = await describeConfigs(cluster, EVERY_BROKER, OPTIONS)
  return new Map(entries.map(({ name, value }) => [name, splitList(value ?? '')]))
}
