import type { Serializable } from 'node:child_process'

/** Either end of Node's IPC channel: a `ChildProcess`, or `process` in the child. */
interface IpcEnd extends NodeJS.EventEmitter {
  readonly connected: boolean
  send?(message: Serializable, handle: never, options: object, callback: () => void): boolean
}

type Methods<Api> = Record<keyof Api, (...args: never[]) => unknown>
type Call = { readonly id?: number; readonly method: string; readonly args: readonly unknown[] }
type Message = Call | { readonly id: number; readonly result: unknown }

/** Calls between the supervisor and one of its processes. Arguments and results must be JSON values. */
export class Channel<Remote extends Methods<Remote>> {
  readonly #end: IpcEnd
  readonly #pending = new Map<number, (result: unknown) => void>()
  #lastId = 0

  /** @param local the methods that the other end can call */
  constructor(end: IpcEnd, local: object) {
    this.#end = end
    end.on('message', async (message: Message, handle: unknown) => {
      if ('method' in message) {
        const result = await Reflect.get(local, message.method)(...message.args, handle)
        if (message.id !== undefined) this.#send({ id: message.id, result })
      } else {
        this.#pending.get(message.id)?.(message.result)
        this.#pending.delete(message.id)
      }
    })
    // Node.js emits no 'disconnect' if a child dies while a socket is on its way to it.
    end.on('close', () => {
      for (const resolve of this.#pending.values()) resolve(null)
      this.#pending.clear()
    })
  }

  /** Calls a method of the other end. Resolves to its result, or to null if that process has exited. */
  call<Name extends keyof Remote & string>(
    method: Name,
    ...args: Parameters<Remote[Name]>
  ): Promise<Awaited<ReturnType<Remote[Name]>> | null> {
    if (!this.#end.connected) return Promise.resolve(null)
    const id = ++this.#lastId
    this.#send({ id, method, args })
    return new Promise((resolve) => this.#pending.set(id, resolve as (result: unknown) => void))
  }

  /** Calls a method of the other end without waiting. A socket `handle` becomes the method's last argument. */
  notify(method: keyof Remote & string, args: readonly unknown[], handle?: unknown): void {
    this.#send({ method, args }, handle)
  }

  #send(message: Message, handle?: unknown): void {
    // Sending fails only if the other process has exited, which 'close' reports.
    if (this.#end.connected) this.#end.send!(message, handle as never, {}, () => {})
  }
}
