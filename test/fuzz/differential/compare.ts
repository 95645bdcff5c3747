import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { WireClient } from '../../support/clients/wire-client.ts'
import { capturedText } from '../../support/data/captured-file-reader.ts'
import { nextTurn } from '../../support/runtime/wait.ts'
import { Random } from '../random.ts'
import { consumerWorkload, migrationWorkload } from './consumer-workloads.ts'
import { Conversation, type Exchange } from './conversation.ts'
import { deliveryWorkload, shareOffsetsWorkload, shareWorkload } from './share-workloads.ts'
import { streamsWorkload, topologyWorkload } from './streams-workloads.ts'

const WORKLOADS = {
  consumer: consumerWorkload,
  migration: migrationWorkload,
  share: shareWorkload,
  'share-offsets': shareOffsetsWorkload,
  delivery: deliveryWorkload,
  streams: streamsWorkload,
  topology: topologyWorkload,
}

type WorkloadName = keyof typeof WORKLOADS
export const WORKLOAD_NAMES = Object.keys(WORKLOADS) as WorkloadName[]

/** The file in `test/support/captured/` that has Kafka's responses for one seed of every workload. */
export const RECORDING = { name: 'group-responses', seed: 1 }

const EXCHANGES = 120

/** Drops Kafka's responses from its first UNKNOWN_SERVER_ERROR on, because its state is undefined after one. */
export function untilServerError(responses: string[]): string[] {
  const index = responses.findIndex((response) => /errorCode=-1\b/.test(response))
  return index === -1 ? responses : responses.slice(0, index)
}

/** Starts a broker with the one setting that the Kafka broker needs too. */
export function startMillrace(): Promise<MemoryBroker> {
  return MemoryBroker.start({ 'group.initial.rebalance.delay.ms': '0' })
}

/** Runs a workload against a single broker, and returns the exchanges. */
export async function converse(
  { host, port }: { readonly host?: string; readonly port: number },
  name: WorkloadName,
  seed: number,
  settle = nextTurn,
): Promise<Exchange[]> {
  const client = await WireClient.open(port, host)
  const talk = new Conversation(client, Random.of(seed, name, 0), settle)
  try {
    while (!(await isCoordinatorReady(talk))) await settle()
    const actions = await WORKLOADS[name](talk)
    const totalWeight = actions.reduce((sum, [weight]) => sum + weight, 0)
    while (talk.exchanges.length < EXCHANGES) {
      let remaining = talk.random.next() * totalWeight
      for (const [weight, run] of actions) {
        if (remaining >= 0 && remaining < weight) await run()
        remaining -= weight
      }
    }
    await talk.deleteTopics()
    return talk.exchanges
  } finally {
    client.close()
  }
}

async function isCoordinatorReady({ client, groupId }: Conversation): Promise<boolean> {
  await client.call('FindCoordinator', 3, { key: groupId, keyType: 0, coordinatorKeys: [] })
  const { results } = await client.call('DeleteGroups', 2, { groupsNames: [groupId] })
  return results[0]!.errorCode === ERROR_CODES.GROUP_ID_NOT_FOUND
}

/** Returns the responses that Kafka sent in a workload when the recording was made. */
export function recordedResponses(name: WorkloadName): string[] {
  return capturedText(RECORDING.name)
    .filter((line) => line.startsWith(`${name} `))
    .map((line) => line.slice(name.length + 1))
}

/** Describes the first response that differs from Kafka's, after `context` earlier exchanges. Null if none does. */
export function firstDifference(
  millrace: readonly Exchange[],
  kafka: readonly string[],
  context: number,
): string | null {
  const index = kafka.findIndex((response, position) => response !== millrace[position]?.response)
  if (index === -1) return null
  const lines = millrace
    .slice(Math.max(0, index - context), index)
    .flatMap(({ request, response }) => [request, `  both:     ${response}`])
  const { request, response } = millrace[index]!
  return [
    `response ${index} differs`,
    ...lines,
    request,
    `  Millrace: ${response}`,
    `  Kafka:    ${kafka[index]}`,
  ].join('\n')
}
