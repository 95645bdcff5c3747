import { Child } from '../support/runtime/child-process.ts'
import { type Deferred, deferred } from '../support/runtime/wait.ts'

/** The fields of a JSON object. */
export type Fields = Readonly<Record<string, unknown>>

/** A program and its arguments. */
export type Command = readonly [string, ...string[]]

/** An event of a job handler, lock scope or middleware. Each kind has only some of these fields. */
interface DriverEvent {
  readonly work: number
  readonly token: number
  readonly job: string
  readonly attempt: number
  readonly enqueued_at: string
  readonly payload: unknown
  readonly kind: string
  readonly message: string
}

type EventName = 'started' | 'cancelled' | 'error' | 'worker-error'

interface Message extends DriverEvent {
  readonly id: number
  readonly event?: EventName
  readonly result?: unknown
  readonly error?: Fields
}

/** A request to a driver, with its events and its outcome. */
class Operation {
  readonly id: number
  readonly events: Record<EventName, DriverEvent[]> = {
    started: [],
    cancelled: [],
    error: [],
    'worker-error': [],
  }
  readonly #outcome = deferred<unknown>()
  /** Rejects with an error that has the SDK's `kind`, `status` and `type`. */
  readonly result = this.#outcome.promise
  readonly #consumedCounts = { started: 0, cancelled: 0, error: 0, 'worker-error': 0 }
  #received: Deferred<void> = deferred()

  constructor(id: number) {
    this.id = id
    this.result.catch(() => {})
  }

  /** Resolves to the oldest event of this name that no earlier call returned. Rejects if the request fails. */
  async next(name: EventName): Promise<DriverEvent> {
    const index = this.#consumedCounts[name]++
    while (this.events[name].length <= index) {
      const { promise } = this.#received
      await Promise.race([promise, this.result.then(() => promise)])
    }
    return this.events[name][index]!
  }

  receive(message: Message): void {
    if (message.event) {
      this.events[message.event].push(message)
      this.#received.resolve()
      this.#received = deferred()
    } else if (message.error) this.fail(Object.assign(new Error(), message.error))
    else this.#outcome.resolve(message.result)
  }

  fail(error: Error): void {
    this.#outcome.reject(error)
  }
}

/** A process that calls one SDK. The protocol is in drivers/README.md. */
export class Driver {
  readonly child: Child
  readonly #operations: Operation[] = []

  constructor([command, ...args]: Command) {
    const onLine = (line: string): void => {
      const message = withSnakeCaseKeys(JSON.parse(line)) as Message
      this.#operations[message.id - 1]!.receive(message)
    }
    this.child = new Child(command, args, { onLine })
    void this.child.exited.then(({ stderr }) => {
      for (const operation of this.#operations) operation.fail(new Error(`the driver exited\n${stderr}`))
    })
  }

  start(op: string, args: Fields): Operation {
    const operation = new Operation(this.#operations.length + 1)
    this.#operations.push(operation)
    this.child.writeLine(JSON.stringify({ id: operation.id, op, ...args }))
    return operation
  }

  async connect(options: Fields): Promise<Client> {
    const { id, result } = this.start('connect', options)
    await result
    return new Client(this, id)
  }
}

/** An SDK client in a driver. */
export class Client {
  readonly #driver: Driver
  readonly #id: number

  constructor(driver: Driver, id: number) {
    this.#driver = driver
    this.#id = id
  }

  start(op: string, args: Fields = {}): Operation {
    return this.#driver.start(op, { client: this.#id, ...args })
  }

  call<Result = Fields>(op: string, args: Fields = {}): Promise<Result> {
    return this.start(op, args).result as Promise<Result>
  }

  /** Enqueues a job, and resolves to the arguments that identify it in other calls. */
  async enqueue(queue: string, options: Fields = {}): Promise<{ queue: string; job: string }> {
    const { id } = await this.call<{ id: string }>('jobs.enqueue', { queue, payload: 'input', ...options })
    return { queue, job: id }
  }

  /** Ends a job handler, a lock scope or a leader's callback. */
  async finish({ work }: DriverEvent, outcome: Fields = { result: 'done' }): Promise<void> {
    await this.call('finish', { work, ...outcome })
  }

  /** Stops a worker or an election gracefully, and waits until it has ended. */
  async stop({ id, result }: Operation): Promise<void> {
    await Promise.all([this.call('stop', { target: id }), result])
  }

  /** Signals the driver's process. */
  signal(signal: NodeJS.Signals): void {
    this.#driver.child.process.kill(signal)
  }
}

/** Converts camelCase keys, except in payloads, which must arrive unchanged. */
function withSnakeCaseKeys(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withSnakeCaseKeys)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(
    Object.entries(value).map(([key, field]) => [
      key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`),
      key === 'payload' ? field : withSnakeCaseKeys(field),
    ]),
  )
}
