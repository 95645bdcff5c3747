import { groupBy } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import type { HttpRequest } from '../../endpoint/http-route.ts'
import type {
  RelayBatch,
  RelayedRow,
  RelayPort,
  RowError,
  RowResults,
} from '../../state-machine/service/requests/relayed-rows.ts'
import { hashRowIds, type RegistryClient } from './registry-client.ts'
import { type OutboxRow, type RoutedRow, type RowTargets, RowValidator } from './row-validator.ts'

/** The limits of one round. They keep its work on the event loop to a few milliseconds. */
const ROUND_ROWS_MAX = 250
const ROUND_BYTES_MAX = 160 * 1024
/** No round starts or grows after this time. The relay sends the remaining rows in its next batch. */
const BATCH_MS_MAX = 1_000
/** How long a row waits until an earlier record with its ordering key is in its topic. */
const RECORD_WAIT_MS = 250
const RECORD_POLL_MS = 1
const AWAITS_RECORD: RowError = {
  error: 'an earlier record with this ordering key has not reached its topic yet',
  isTemporary: true,
}

/** The rows of one ordering key that are not applied yet, in order. A row without a key has a lane of its own. */
type Lane = OutboxRow[]

/**
 * Applies or closes one batch. It applies the rows in rounds. A round takes the first rows of each ordering key, as
 * long as they go to the same partition, and ends when all of them are committed.
 */
export class BatchApplier {
  readonly #targets: RowTargets
  readonly #registry: RegistryClient
  readonly #request: HttpRequest
  readonly #batch: RelayBatch
  readonly #environment: Environment
  readonly #validator: RowValidator
  readonly #deadlineMs: number
  readonly #routes = new Map<OutboxRow, RoutedRow | RowError>()
  readonly #applied = new Set<string>()
  readonly #errors = new Map<string, RowError>()

  constructor(
    targets: RowTargets,
    registry: RegistryClient,
    request: HttpRequest,
    batch: RelayBatch,
    environment: Environment,
  ) {
    this.#targets = targets
    this.#registry = registry
    this.#request = request
    this.#batch = batch
    this.#environment = environment
    this.#validator = new RowValidator(targets, request, batch.outbox)
    this.#deadlineMs = environment.monotonicMs() + BATCH_MS_MAX
  }

  /**
   * @param newestMs The latest creation time among the rows.
   * @throws ProblemError if a partition is unavailable. Any of the rows may then have been applied.
   */
  async apply(rows: readonly OutboxRow[], newestMs: number): Promise<RowResults> {
    const hashes = hashRowIds(rows.map(({ id }) => id))
    const begun = this.#registry.submit({ kind: 'begin', ...this.#batch, hashes, newestMs })
    let lanes = [...groupBy(rows, (row) => row.ordering_key ?? row).values()]
    do {
      // The first round is validated while the registry commits.
      const [planned] = await Promise.all([this.#planRound(lanes), begun])
      const round = await this.#afterEarlierRecords(planned)
      const commands = [...groupBy(round, ({ port }) => port)].flatMap(([port, ofPort]) =>
        Array.from(
          groupBy(ofPort, ({ partition }) => partition),
          ([partition, routed]) =>
            this.#submit(
              port,
              partition,
              routed.map(({ row }) => row),
            ),
        ),
      )
      await Promise.all(commands)
      lanes = lanes
        .map((lane) => lane.filter(({ id }) => !this.#applied.has(id)))
        .filter(([first]) => first !== undefined && !this.#errors.has(first.id))
    } while (lanes.length > 0 && !this.#isLate)
    return {
      applied: [...this.#applied],
      failed: Array.from(this.#errors, ([id, error]) => ({ id, ...error })),
    }
  }

  /**
   * Closes the batch in every partition that could apply a row, and returns the IDs of the applied rows.
   * @throws ProblemError if a partition is unavailable, or has a later batch
   */
  async close(): Promise<readonly string[]> {
    await this.#registry.submit({ kind: 'close', ...this.#batch })
    const applied = await this.#registry.closeEverywhere(this.#batch)
    await this.#registry.submit({ kind: 'settle', ...this.#batch, hashes: hashRowIds(applied) })
    return applied
  }

  get #isLate(): boolean {
    return this.#environment.monotonicMs() > this.#deadlineMs
  }

  async #planRound(lanes: readonly Lane[]): Promise<RoutedRow[]> {
    await this.#request.traffic!.nextSlice(0)
    const round: RoutedRow[] = []
    let count = 0
    let bytes = 0
    for (const lane of lanes) {
      let first: RoutedRow | undefined
      for (const row of lane) {
        if (count >= ROUND_ROWS_MAX || bytes >= ROUND_BYTES_MAX || (count > 0 && this.#isLate)) return round
        bytes += row.body.length
        const routed = this.#routes.get(row) ?? (await this.#validator.route(row))
        this.#routes.set(row, routed)
        if ('error' in routed) {
          this.#errors.set(row.id, routed)
          count++
          break
        }
        first ??= routed
        if (routed.port !== first.port || routed.partition !== first.partition) break
        round.push(routed)
        count++
      }
    }
    return round
  }

  /** A record is applied before it is in its topic. A job that follows it must not start in between. */
  async #afterEarlierRecords(round: readonly RoutedRow[]): Promise<readonly RoutedRow[]> {
    const { records } = this.#targets
    const deadlineMs = this.#environment.monotonicMs() + RECORD_WAIT_MS
    let waiting = round.filter(({ row, port }) => row.orderingKey !== null && port !== records)
    for (let delayMs = RECORD_POLL_MS; waiting.length > 0; delayMs *= 2) {
      const unwritten = new Set(await this.#registry.query({ kind: 'unwritten' }))
      waiting = waiting.filter(({ row }) => unwritten.has(row.orderingKey!))
      if (waiting.length === 0 || this.#environment.monotonicMs() >= deadlineMs) break
      await sleep(this.#environment, delayMs)
    }
    for (const [first] of groupBy(waiting, ({ row }) => row.orderingKey).values())
      this.#errors.set(first!.row.id, AWAITS_RECORD)
    return round.filter((routed) => !waiting.includes(routed))
  }

  async #submit(port: RelayPort, partition: number, rows: readonly RelayedRow[]): Promise<void> {
    const reply = await this.#registry.relay(port, partition, { ...this.#batch, rows })
    for (const id of reply.applied) this.#applied.add(id)
    for (const { id, ...error } of reply.failed) this.#errors.set(id, error)
  }
}
