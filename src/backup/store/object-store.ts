/** An object as a store lists it. */
export interface StoredObject {
  readonly key: string
  readonly byteLength: number
}

/** The lock of a store: one process at a time writes to it. */
export interface StoreLock {
  /** Whether it is held for certain: what is written or deleted is only right while it is. */
  readonly isHeld: boolean
  release(): Promise<void>
}

/**
 * The place where backups are kept, as a port: objects by name, which never change. Names have parts with slashes between them. An object is
 * there as a whole and durable, or not at all. Every operation throws a StoreError.
 */
export interface ObjectStore {
  /** The place as its user has named it. */
  readonly url: string
  /** Writes an object. Each piece of it is lent until the next one is asked for. `exists`: there is one of this name, which is left as it is. */
  put(key: string, content: AsyncIterable<Buffer> | Buffer): Promise<void>
  /** The bytes from `position` on: `byteLength` of them, fewer where the object ends. */
  get(key: string, position: number, byteLength: number): Promise<Buffer>
  /** The objects whose names begin with `prefix`, which ends in a slash, in the order of their names. */
  list(prefix: string): Promise<StoredObject[]>
  /** Fine where there is none. */
  delete(key: string): Promise<void>
  /**
   * Takes the lock, which `holder` is the name of whoever has it. Waits while another process has it, `waits` being told of whom, for at most
   * `patienceMs`; `locked` then.
   */
  lock(holder: string, patienceMs: number, waits: (other: string) => void): Promise<StoreLock>
}

/**
 * The faults of a store. missing, exists: of an object. locked: another process writes. refused: it will not do that however often it is asked,
 * as with wrong credentials. unavailable: it may another time. damaged: what is there is not what was written.
 */
type StoreFault = 'missing' | 'exists' | 'locked' | 'refused' | 'unavailable' | 'damaged'

/** The error of a store; its message names the place. */
export class StoreError extends Error {
  override readonly name = 'StoreError'
  readonly fault: StoreFault

  constructor(fault: StoreFault, message: string, options: { cause?: unknown } = {}) {
    super(message, options)
    this.fault = fault
  }
}

/** Replaces control characters, so that text from a repository cannot send escape sequences to a terminal. */
export function printable(text: string): string {
  return text.replace(/\p{Cc}/gu, '?')
}
