import type { ResourceCondition, ResourceWarning } from '../../../model/broker/health-report.ts'
import type { WebhookStore } from './webhook-store.ts'

/** The part of `dead.letter.bytes.max` at which `cluster health` starts to warn. */
const WARNED_USAGE = 0.8

const FREE_SPACE =
  "redrive their dead letters with 'millrace dlq redrive', delete them with 'millrace records delete', or raise dead.letter.bytes.max"

const ALMOST_FULL: ResourceCondition = {
  kind: 'webhook-dead-letters-high',
  type: 'webhook',
  label: 'webhooks whose dead letters are close to their size limit',
  nextStep: `Fix the receivers. Then ${FREE_SPACE}.`,
}

const FULL: ResourceCondition = {
  kind: 'webhook-dead-letters-full',
  type: 'webhook',
  label: 'webhooks that miss expired records because their dead letters have reached their size limit',
  nextStep: `Fix the receivers. Then ${FREE_SPACE}, and resume the webhooks. 'millrace webhook describe' shows what each has missed.`,
}

const BLOCKED: ResourceCondition = {
  kind: 'webhook-dead-letters-blocked',
  type: 'webhook',
  label: 'webhooks that cannot write dead letters, and after a day miss their expired records',
  nextStep:
    "Check the owner's permissions with 'millrace webhook describe', and that the dead-letter topic can be created. Delete the webhooks that you do not need.",
}

const UNDECRYPTABLE: ResourceCondition = {
  kind: 'webhook-secrets-unavailable',
  type: 'webhook',
  label: 'webhooks that are paused because their secrets cannot be decrypted',
  nextStep: 'Restore the secrets key, which no backup contains, or set their secrets again.',
}

/** Yields the webhooks that lose undelivered records, soon will, or cannot deliver any. */
export function* undeliveredWarnings(store: WebhookStore): Iterable<ResourceWarning | null> {
  for (const [name, { webhook }] of store.entries()) {
    const usage = store.deadLetterUsage(webhook)
    yield usage < WARNED_USAGE ? null : { condition: usage < 1 ? ALMOST_FULL : FULL, name }
    if (store.retention?.isBlocked(name)) yield { condition: BLOCKED, name }
    if (store.undecryptable.has(name)) yield { condition: UNDECRYPTABLE, name }
  }
}
