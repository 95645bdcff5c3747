/** Sends the requests of one batch. Resolves to a function that returns the result of the request at an index. */
type SendBatch<Request, Result> = (requests: readonly Request[]) => Promise<(index: number) => Result>

interface Batch<Request, Result> {
  readonly send: SendBatch<Request, Result>
  readonly requests: Request[]
  readonly callbacks: ((result: Promise<Result> | Result) => void)[]
}

/** Collects the requests that arrive in one event loop iteration, and sends one batch per group at its end. */
export class RequestBatcher<Request, Result> {
  readonly #sizeMax: number
  readonly #batches = new Map<string, Batch<Request, Result>>()

  /** A batch of `sizeMax` requests is sent at once, so that one batch does not stall other clients. */
  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax
  }

  /** Adds a request to its group's batch, which is sent with the `send` of its first request. */
  submit(
    group: string,
    request: Request,
    loop: { defer(callback: () => void): void },
    send: SendBatch<Request, Result>,
  ): Promise<Result> {
    return new Promise((resolve) => {
      const batch = this.#batches.get(group) ?? { send, requests: [], callbacks: [] }
      batch.callbacks.push(resolve)
      if (batch.requests.push(request) === 1) {
        if (this.#batches.set(group, batch).size === 1) loop.defer(() => this.#flushAll())
      } else if (batch.requests.length === this.#sizeMax) this.#flush(group, batch)
    })
  }

  #flushAll(): void {
    for (const [group, batch] of this.#batches) this.#flush(group, batch)
  }

  #flush(group: string, { send, requests, callbacks }: Batch<Request, Result>): void {
    this.#batches.delete(group)
    send(requests).then(
      (resultAt) => {
        for (let index = 0; index < callbacks.length; index++) callbacks[index]!(resultAt(index))
      },
      (error: unknown) => {
        for (const callback of callbacks) callback(Promise.reject(error))
      },
    )
  }
}
