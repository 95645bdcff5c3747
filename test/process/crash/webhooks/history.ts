/** A webhook under test. */
export interface TestedWebhook {
  readonly id: string
  readonly ordering: 'none' | 'key' | 'partition'
  /** The ascending Unix times at which a new leader started delivering. */
  readonly leaderChangesMs: readonly number[]
}

/** A record in the webhooks' source topic. */
export interface WrittenRecord {
  /** The record's value, which is unique. */
  readonly name: string
  readonly key: string
  readonly partition: number
  readonly offset: number
}

/** A webhook request as the receiver observed it. */
export interface ReceivedRequest {
  readonly webhook: string
  readonly messageId: string
  /** The name of the delivered record. */
  readonly name: string
  /** The logical time of arrival, counted over all requests and acceptances. */
  readonly receivedAt: number
  /** The Unix time at which the webhook request arrived. */
  readonly receivedMs: number
  /** The logical time of the 2xx response, or infinity if there was none. */
  acceptedAt: number
}

/** An entry of the attempts topic that was final or received no response. */
export interface LoggedAttempt {
  readonly webhook: string
  readonly messageId: string
  readonly partition: number
  readonly offset: number
  readonly state: 'delivered' | 'dead' | 'no-response'
}

/** A dead letter, parsed from its headers. */
export interface DeadLetter {
  readonly webhook: string
  readonly messageId: string
  readonly name: string
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

/** Everything observed during a webhook run. */
export interface WebhookHistory {
  readonly topic: string
  /** The names of records that were acknowledged. */
  readonly acknowledged: readonly string[]
  readonly written: readonly WrittenRecord[]
  readonly webhooks: readonly TestedWebhook[]
  /** The Unix times at which connections may have broken, losing the receiver's responses. */
  readonly disconnectTimesMs: readonly number[]
  /** The requests that the webhook receiver got, in arrival order. */
  readonly requests: readonly ReceivedRequest[]
  readonly attempts: readonly LoggedAttempt[]
  readonly deadLetters: readonly DeadLetter[]
}
