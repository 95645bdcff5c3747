import { readCommittedRecords } from '../../process/crash/committed-records.ts'
import { httpRequest } from '../../process/crash/http-request.ts'
import { openCluster } from '../clients/connect-kafka-client.ts'

export const ROW_KINDS = ['job', 'webhook', 'record', 'counter'] as const
type RowKind = (typeof ROW_KINDS)[number]

/** The name of the queue, the topic and the counter namespace of numbered rows. */
export const TARGET = 'numbered'

/** The columns that an application sets. */
export interface Row {
  readonly kind: RowKind
  readonly target: string
  readonly body: unknown
  readonly ordering_key: string | null
}

/** Inserts the rows of a JSON array, in order. */
export const INSERT_ROWS = `INSERT INTO millrace.outbox (kind, target, body, ordering_key)
  SELECT kind, target, body, ordering_key FROM json_populate_recordset(NULL::millrace.outbox, $1)`

/** Returns a row whose effect shows its number. The records and events of one key share a partition. */
export function numberedRow(kind: RowKind, number: number, key: string | null = null): Row {
  const bodies = {
    job: { payload: number },
    webhook: { tenant: key ?? 'none', type: 'numbered', payload: number },
    record: { key, value: String(number) },
    counter: { name: String(number) },
  }
  return { kind, target: TARGET, body: bodies[kind], ordering_key: key }
}

/** The number of a row for each time that it was applied. Jobs are in order, and so is each partition. */
export interface Effects {
  readonly jobs: readonly number[]
  /** Includes webhook events. */
  readonly records: readonly number[]
  readonly counters: readonly number[]
}

/**
 * Reads the effects of numbered rows. A record can appear shortly after its row was deleted. `address` has the
 * format of `httpRequest`.
 */
export async function readEffects(address: string, bootstrap: string): Promise<Effects> {
  const jobs = await listAll<{ payload: number }>(address, `queues/${TARGET}/jobs`, 'jobs')
  const counters = await listAll<{ name: string; value: string }>(address, `counters/${TARGET}`, 'counters')
  const cluster = await openCluster(bootstrap)
  const records = await readCommittedRecords(
    cluster,
    TARGET,
    ({ value }) => Number(value),
    'earliest',
  ).finally(() => cluster.close())
  return {
    jobs: jobs.map(({ payload }) => payload).reverse(),
    records: [...records.values()].flat(),
    counters: counters
      .flatMap(({ name, value }) => Array<number>(Number(value)).fill(Number(name)))
      .sort((a, b) => a - b),
  }
}

async function listAll<Item>(address: string, path: string, field: string): Promise<Item[]> {
  const items: Item[] = []
  for (let query = ''; ; ) {
    const reply = await httpRequest(address, 'GET', `${path}?limit=1000${query}`)
    if (reply?.status !== 200) throw new Error(`${path}: ${JSON.stringify(reply)}`)
    const page = reply.body as Record<string, unknown>
    items.push(...(page[field] as Item[]))
    if (typeof page['next'] !== 'string') return items
    query = `&cursor=${encodeURIComponent(page['next'])}`
  }
}
