import { getOrCreate } from '../../../base/collections.ts'

/** Sends the requests of one batch. Resolves to a function that returns the result of the request at an index. */
type SendBatch<Request, Result> = (requests: readonly Request[]) => Promise<(index: number) => Result>

interface Batch<Request, Result> {
  readonly send: SendBatch<Request, Result>
  readonly requests: Request[]
  readonly callbacks: ((result: Promise<Result> | Result) => void)[]
}

/**
 * Collects the requests that arrive in one event loop iteration, and sends them at its end: one batch per group,
 * such as a user, and partition. A slow partition thus delays only its own requests.
 */
export class RequestBatcher<Request, Result> {
  readonly #sizeMax: number
  readonly #groups = new Map<string, Map<number, Batch<Request, Result>>>()

  /** A batch of `sizeMax` requests is sent at once, so that one batch does not stall other clients. */
  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax
  }

  /** Adds a request to its batch, which is sent with the `send` of its first request. */
  submit(
    group: string,
    partition: number,
    request: Request,
    loop: { defer(callback: () => void): void },
    send: SendBatch<Request, Result>,
  ): Promise<Result> {
    const isFirst = this.#groups.size === 0
    const batches = getOrCreate(this.#groups, group, () => new Map<number, Batch<Request, Result>>())
    const batch = batches.get(partition) ?? { send, requests: [], callbacks: [] }
    const result = new Promise<Result>((resolve) => batch.callbacks.push(resolve))
    if (batch.requests.push(request) === 1) batches.set(partition, batch)
    if (batch.requests.length === this.#sizeMax && batches.delete(partition)) sendBatch(batch)
    if (isFirst) loop.defer(() => this.#flush())
    return result
  }

  #flush(): void {
    const groups = [...this.#groups.values()]
    this.#groups.clear()
    for (const batches of groups) batches.forEach(sendBatch)
  }
}

function sendBatch<Request, Result>({ send, requests, callbacks }: Batch<Request, Result>): void {
  send(requests).then(
    (resultAt) => {
      for (let index = 0; index < callbacks.length; index++) callbacks[index]!(resultAt(index))
    },
    (error: unknown) => {
      for (const callback of callbacks) callback(Promise.reject(error))
    },
  )
}
