import { serviceTopic } from '../../../../src/broker/metadata/internal-topics.ts'
import { WEBHOOK_ATTEMPTS_TOPIC } from '../../../../src/extensions/webhooks/attempts-topic.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import { clusterServer } from '../brokers-under-test.ts'
import { CrashingBroker, type MillraceCrashPlan } from '../crashing-broker.ts'
import { randomLeader } from '../random-leader.ts'
import type { WebhookCheckResult } from './checker.ts'
import { NUMBERS, startWebhookWorkload, type WebhookWorkload, webhookSettings } from './workload.ts'

interface WebhookReport extends WebhookCheckResult, Pick<WebhookWorkload, 'written'> {
  readonly kills: number
}

const BROKERS = 3
const SERVICE_TOPIC = serviceTopic('webhooks')
/** The topics whose leaders are killed, weighted towards the service's own log. */
const VICTIM_TOPICS = [SERVICE_TOPIC, SERVICE_TOPIC, SERVICE_TOPIC, NUMBERS, WEBHOOK_ATTEMPTS_TOPIC]
const LOAD_MS_MAX = 1_500

/**
 * Kills one of three brokers, or sometimes all, `rounds` times during webhook delivery. Most kills hit a
 * delivering broker.
 */
export async function runWebhookRounds(plan: MillraceCrashPlan): Promise<WebhookReport> {
  const random = seededRandom(plan.seed)
  const server = await clusterServer(plan.directory, webhookSettings('127.0.0.1'), BROKERS, plan.seed, {
    choose: (bootstrap) => randomLeader(bootstrap, VICTIM_TOPICS, random),
    logLevel: 'debug',
  })
  const broker = await CrashingBroker.start(plan.directory, server)
  let webhooks: WebhookWorkload
  try {
    webhooks = await startWebhookWorkload(broker.workloadContext(random))
    try {
      await broker.killRepeatedly(plan, webhooks, { random, loadMsMax: LOAD_MS_MAX })
      await webhooks.settle()
    } finally {
      webhooks.abandon()
    }
  } finally {
    await broker.stop()
  }
  return { ...(await webhooks.result()), kills: broker.stopTimesMs.length, written: webhooks.written }
}
