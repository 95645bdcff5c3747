import { systemEnvironment } from '../../../src/base/environment.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { DirectoryStore } from '../../../src/storage/objects/directory-store.ts'
import {
  listObjects,
  type ObjectContent,
  type ObjectStore,
  StoreError,
} from '../../../src/storage/objects/object-store.ts'
import { unorderedPages } from './unordered-store.ts'

type StoreOperation = 'put' | 'get' | 'scan' | 'delete'

/** Replaces a request. It can call `send` early, late or never. */
type StoreFault = (operation: StoreOperation, key: string, send: () => Promise<unknown>) => Promise<unknown>

/** Fails every request, as an unreachable bucket does. */
export const OUTAGE: StoreFault = () => Promise.reject(new StoreError('unavailable', '503 Slow Down'))

/** Returns whether a key names an object with records. */
export const isRecordObject = (key: string): boolean => /\/\d{20}\.\d+$/.test(key)

/** An object store in memory, whose requests a test can delay or fail. It lists in no order. */
export class FaultyStore implements ObjectStore {
  readonly url: string
  /** Access without faults. */
  readonly direct: DirectoryStore
  readonly lock: ObjectStore['lock'] = (...args) => this.direct.lock(...args)
  readonly probe = async () => {
    if (this.refusal !== null) throw this.refusal
  }
  readonly listUploads: ObjectStore['listUploads'] = (prefix) => this.direct.listUploads(prefix)
  readonly requests: [operation: StoreOperation, key: string][] = []
  fault: StoreFault | null = null
  /** The error of `probe`. As in a bucket, it also fails each `put`. */
  refusal: StoreError | null = null

  constructor(url = '/archive') {
    this.url = url
    this.direct = new DirectoryStore(url, new MemoryFileSystem(), systemEnvironment)
  }

  #send<Result>(operation: StoreOperation, key: string, send: () => Promise<Result>): Promise<Result> {
    this.requests.push([operation, key])
    return (this.fault?.(operation, key, send) ?? send()) as Promise<Result>
  }

  versionOf(key: string): Promise<string> {
    return this.#send('get', key, () => this.direct.versionOf(key))
  }

  put(key: string, content: ObjectContent, _?: AbortSignal, replacedVersion?: string): Promise<void> {
    if (this.refusal !== null) return Promise.reject(this.refusal)
    return this.#send('put', key, () => this.direct.put(key, content, undefined, replacedVersion))
  }

  get(key: string, position: number, byteLength: number, _?: AbortSignal, spare?: Buffer): Promise<Buffer> {
    return this.#send('get', key, () => this.direct.get(key, position, byteLength, undefined, spare))
  }

  async *scan(prefix: string) {
    yield* unorderedPages(await this.#send('scan', prefix, () => listObjects(this.direct, prefix)))
  }

  delete(key: string): Promise<void> {
    return this.#send('delete', key, () => this.direct.delete(key))
  }

  /** Resolves to the keys of the objects with records. */
  async recordKeys(): Promise<string[]> {
    return (await listObjects(this.direct, '')).map(({ key }) => key).filter(isRecordObject)
  }

  /** Deletes an object, and resolves to its content. */
  async take(key: string): Promise<Buffer> {
    const { byteLength } = (await listObjects(this.direct, '')).find((object) => object.key === key)!
    const bytes = await this.direct.get(key, 0, byteLength)
    await this.direct.delete(key)
    return bytes
  }
}
