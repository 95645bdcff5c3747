import type { RespCall } from '../../../endpoint/resp-command.ts'

/** Maximum requests per batch, so that one batch does not stall other clients. */
const BATCH_MAX = 1_000

/** Collects the requests that arrive in one event loop iteration and sends them as a batch at its end. */
export class RequestBatcher<Request, Result> {
  readonly #sendBatch: (requests: readonly Request[]) => Promise<(index: number) => Result>
  #requests: Request[] = []
  #callbacks: ((result: Promise<Result> | Result) => void)[] = []

  /** `sendBatch` resolves to a function that returns the result for the request at an index. */
  constructor(sendBatch: (requests: readonly Request[]) => Promise<(index: number) => Result>) {
    this.#sendBatch = sendBatch
  }

  submit(request: Request, call: RespCall): Promise<Result> {
    return new Promise((resolve) => {
      this.#callbacks.push(resolve)
      if (this.#requests.push(request) === 1) call.defer(() => this.#flush())
      else if (this.#requests.length === BATCH_MAX) this.#flush()
    })
  }

  #flush(): void {
    const [requests, callbacks] = [this.#requests, this.#callbacks]
    if (requests.length === 0) return
    this.#requests = []
    this.#callbacks = []
    this.#sendBatch(requests).then(
      (resultAt) => {
        for (const [index, callback] of callbacks.entries()) callback(resultAt(index))
      },
      (error: unknown) => {
        for (const callback of callbacks) callback(Promise.reject(error))
      },
    )
  }
}
