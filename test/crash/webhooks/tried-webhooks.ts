import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ORDERINGS } from '../../../src/extensions/webhooks/definition.ts'
import { webhooks } from '../../../src/extensions/webhooks/system.ts'
import { partitionOfKey } from '../../../src/machine/partition-of-key.ts'
import { openCluster } from '../../support/open-cluster.ts'
import { createTopic } from '../../support/topics.ts'
import { sleep } from '../../support/turns.ts'
import { askHttp } from '../http-question.ts'
import { changesMs, type TriedBrokers, type TriedSystem } from '../tried-system.ts'
import { checkTrial, type Verdict } from './checker.ts'
import { NumberWriter } from './number-writer.ts'
import { MANNERS, Receiver } from './receiver.ts'
import { readTold } from './told.ts'
import type { Trial } from './trial.ts'

/** Webhooks on trial. */
export interface TriedWebhooks extends TriedSystem {
  /** Records that were acknowledged, each of which goes to every webhook. */
  readonly written: number
  verdict(): Promise<Verdict>
}

const PARTITIONS = 4
/** The topic that the webhooks read. */
export const NUMBERS = 'numbers'
const WEBHOOKS = MANNERS.flatMap((manner) =>
  ORDERINGS.map((ordering) => ({ id: `${manner}-${ordering}`, ordering })),
)
const DEFINITION = {
  topics: [NUMBERS],
  body: 'as_is',
  concurrency: 10,
  timeout_ms: 2_000,
  retry: { schedule_ms: [20, 50, 100], jitter: 0 },
  // In the end only those are left that are refused for ever.
  breaker: null,
}
/** While more messages are on their way, no records are written. */
const BEHIND_MAX = 5_000
const REST_MS_MAX = 60_000
const REST_POLL_MS = 250
const REFUSED_PAUSE_MS = 50
const MAKING_MS_MAX = 30_000

/** The settings of brokers that may reach a receiver on this machine. */
export function webhookSettings(clientHost: string): Readonly<Record<string, string>> {
  return { 'egress.allowed.networks': `${clientHost}/32` }
}

/**
 * Has nine webhooks get all records of a topic, in each order and by receivers of different manners. In the end each record must have come to
 * each of them, or be a dead letter.
 */
export async function tryWebhooks(brokers: TriedBrokers): Promise<TriedWebhooks> {
  const { bootstrap, http, clientHost, directory, random, troubles } = brokers
  const receiver = await Receiver.start(clientHost, random)
  await createTopic(bootstrap, NUMBERS, PARTITIONS, { 'min.insync.replicas': '2' })
  for (const { id, ordering } of WEBHOOKS)
    await makeWebhook(http[0]!, id, { ...DEFINITION, ordering, url: receiver.urlOf(id) })
  const isBehind = (written: number): boolean => written * WEBHOOKS.length - receiver.overCount >= BEHIND_MAX
  const writer = await NumberWriter.start(bootstrap, NUMBERS, random, isBehind)
  let trial: Omit<Trial, 'webhooks' | 'brokenMs'> | null = null
  const verdict = async (): Promise<Verdict> => {
    const leads = await troubles.leadsMs(webhooks.name, webhooks.partitionCount)
    const tried = WEBHOOKS.map((webhook) => ({
      ...webhook,
      lives: changesMs(leads[partitionOfKey(webhook.id, webhooks.partitionCount)]!, troubles),
    }))
    const whole = { ...trial!, webhooks: tried, brokenMs: troubles.brokenMs }
    // Goes with the data, which stay where something was broken.
    await writeFile(join(directory, 'trial.json'), JSON.stringify(whole))
    return checkTrial(whole)
  }
  return {
    get answered() {
      return receiver.overCount
    },
    get written() {
      return writer.acknowledged.length
    },
    async settle() {
      await writer.stop()
      trial = await atRest(bootstrap, receiver, writer.acknowledged)
      receiver.close()
    },
    verdict,
    judge: async () => (await verdict()).violations,
    abandon: () => receiver.close(),
  }
}

/** Asks until somebody answers. */
async function makeWebhook(address: string, id: string, definition: object): Promise<void> {
  const endMs = performance.now() + MAKING_MS_MAX
  for (;;) {
    const reply = await askHttp(address, 'PUT', `webhooks/${id}`, { body: definition })
    if (reply !== null && reply.status < 300) return
    if ((reply !== null && reply.status < 500) || performance.now() > endMs)
      throw new Error(`no webhook ${id}: ${JSON.stringify(reply)}`)
    await sleep(REFUSED_PAUSE_MS)
  }
}

function endsIn({ attempts }: Pick<Trial, 'attempts'>): number {
  return attempts.filter(({ state }) => state !== 'unheard').length
}

/** Waits until all is told, or for so long that it will never be, and then for what comes twice. */
async function atRest(
  bootstrap: string,
  receiver: Receiver,
  acknowledged: readonly string[],
): Promise<Omit<Trial, 'webhooks' | 'brokenMs'>> {
  const messages = acknowledged.length * WEBHOOKS.length
  const endMs = performance.now() + REST_MS_MAX
  const cluster = await openCluster(bootstrap)
  try {
    while (receiver.overCount < messages && performance.now() < endMs) await sleep(REST_POLL_MS)
    while (endsIn(await readTold(cluster, NUMBERS)) < messages && performance.now() < endMs)
      await sleep(REST_POLL_MS)
    await sleep(REST_POLL_MS)
    return {
      topic: NUMBERS,
      acknowledged,
      requests: receiver.requests,
      ...(await readTold(cluster, NUMBERS)),
    }
  } finally {
    cluster.close()
  }
}
