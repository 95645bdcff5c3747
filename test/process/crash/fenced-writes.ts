import { KafkaError } from '../../../src/kafka-client/client-error.ts'
import type { Producer } from '../../../src/kafka-client/produce/producer.ts'

export const LOCK = 'till'
/** A topic with `fence.enable`. */
export const FENCED_TOPIC = 'ledger'

/** The kinds of writes that a fencing token can guard. */
export const WRITE_KINDS = ['kafka', 'http', 'counter', 'schedule'] as const
export type WriteKind = (typeof WRITE_KINDS)[number]

/** A current or former lock holder, with its fencing token. */
interface Writer {
  readonly producer: Producer
  readonly url: string
  readonly token: number
}

/** Performs one fenced write. Resolves to `accepted` or to the error name. */
export async function write(kind: WriteKind, { producer, url, token }: Writer): Promise<string> {
  const headers = { 'fence.lock': LOCK, 'fence.token': `${token}` }
  if (kind === 'kafka') {
    const recordHeaders = Object.entries(headers).map(([key, value]) => ({ key, value: Buffer.from(value) }))
    const sent = producer.send(FENCED_TOPIC, { value: Buffer.from(kind), headers: recordHeaders })
    return sent.then(
      () => 'accepted',
      (error: unknown) => (error instanceof KafkaError ? error.name : String(error)),
    )
  }
  const post = async (path: string, body: object | undefined, fence: Record<string, string>) => {
    const type = body === undefined ? {} : { 'content-type': 'application/json' }
    const response = await fetch(`${url}/v1/${path}`, {
      method: 'POST',
      headers: { ...type, ...fence },
      ...(body !== undefined && { body: JSON.stringify(body) }),
    })
    const { type: problem } = (await response.json()) as { readonly type?: string }
    return response.ok ? 'accepted' : problem!.split(':').at(-1)!
  }
  if (kind === 'http') {
    const recordHeaders = Object.entries(headers).map(([key, value]) => ({ key, value }))
    return await post(`topics/${FENCED_TOPIC}/records`, { value: kind, headers: recordHeaders }, {})
  }
  const fenceHeaders = { 'fence-lock': LOCK, 'fence-token': `${token}` }
  return kind === 'counter'
    ? await post('counters/till', [{ name: 'sum', by: 1 }], fenceHeaders)
    : await post('schedules/report/trigger', undefined, fenceHeaders)
}
