import { readFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { assert } from '../../../base/assert.ts'
import type { Environment } from '../../../base/environment.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { LimitError, type WorkMeter } from '../limit-error.ts'
import { addMetering, FRAME_BYTES, LOWEST_STACK_POINTER } from './metering.ts'

type WasmFunction = (...args: number[]) => number

/** The exports that Millrace uses. The Lua 5.1 Reference Manual describes them in sections 3.7 and 4.1. */
export type LuaApi = Record<
  | `lua_${'call' | 'checkstack' | 'createtable' | 'error' | 'getinfo' | 'getstack' | 'insert'}`
  | `lua_${'concat' | 'isnumber' | 'next' | 'objlen' | 'pcall' | 'replace' | 'settop'}`
  | `lua_push${'boolean' | 'cclosure' | 'lightuserdata' | 'lstring' | 'nil' | 'number' | 'value'}`
  | `lua_raw${'get' | 'geti' | 'set' | 'seti'}`
  | `lua_to${'boolean' | 'cfunction' | 'lstring' | 'number'}`
  | `luaL_${'argerror' | 'loadbuffer' | 'newstate' | 'where'}`
  | `luaL_check${'any' | 'lstring' | 'number' | 'type'}`
  | `luaopen_${'base' | 'math' | 'string' | 'table'}`
  | '__wasm_call_ctors'
  | 'emscripten_stack_get_base'
  | 'emscripten_stack_get_end'
  | 'emscripten_stack_init'
  | 'free'
  | 'malloc'
  | 'setThrew'
  | 'stackRestore'
  | 'stackSave',
  WasmFunction
> & {
  readonly memory: { readonly buffer: ArrayBuffer; grow(pageCount: number): number }
  readonly __indirect_function_table: {
    get(pointer: number): WasmFunction
    grow(count: number, value: WasmFunction): number
  }
}

/** TypeScript declares this global only in its DOM library. */
declare const WebAssembly: {
  compile(bytes: Buffer): Promise<object>
  Module: new (bytes: Buffer) => object
  Instance: new <Exports>(module: object, imports: object) => { exports: Exports }
  RuntimeError: typeof Error
}

// The memory of the pinned build: static data, a 4 MiB C stack that grows downwards, and the heap.
/** The static data before this address is constant. */
const VARIABLES_START = 26_112
const STATIC_END = 30_272
const HEAP_START = 4_224_576
/** The static variable in which `sbrk` stores the end of the heap. */
const HEAP_END_POINTER = 26_556
/** The build starts with 16 MiB. A script needs twice the size of a value to receive it. */
const ADDED_PAGES = 768
export const HEAP_BYTES_MAX = 60 * 1024 * 1024
export const OUT_OF_MEMORY =
  'ERR script exceeded the memory limit of 60 MiB and changed nothing: process less data per call'
export const SCRATCH_BYTES = 256
/** Space for arguments and results of the C API, taken from the top of the C stack. */
export const SCRATCH = HEAP_START - SCRATCH_BYTES
/** A leaf function may use this much space below the stack pointer without moving it. */
const RED_ZONE_BYTES = 128

/** Only `os.clock` uses this import, and its type fits. A new import would renumber every function. */
const REFUEL = { name: '_emscripten_get_now_is_monotonic', index: 5 }
const WORK_PER_REFUEL = 10
const FUEL_PER_WORK = 6000
const COPIED_BYTES_PER_WORK = 4096
const LONGJMP_WORK = 15
const LONGJMP = Symbol('longjmp')

/** `(module (func (export "f") (import "m" "f") (param i32) (result i32)))`. Tables reject plain functions. */
const ADAPTER = '0061736d01000000' + '01060160017f017f' + '020701016d01660000' + '07050101660000'

/** The complete state of the VM between two calls. */
export interface MemoryImage {
  readonly variables: Uint8Array
  readonly heap: Uint8Array
}

/** Returns whether the VM overflowed the native stack or accessed invalid memory. */
export function isTrap(error: unknown): error is Error {
  return error instanceof RangeError || error instanceof WebAssembly.RuntimeError
}

/**
 * The Lua interpreter as a metered WebAssembly instance, with a fixed amount of memory and no system calls.
 * An exception from an import unwinds past every `pcall`. After that, only `restore` is safe.
 */
export class WasmInstance {
  readonly api: LuaApi
  readonly memory: Buffer
  readonly view: DataView
  meter: WorkMeter = { spend() {} }
  readonly #adapter = new WebAssembly.Module(Buffer.from(ADAPTER, 'hex'))
  readonly #functions: WasmFunction[] = []
  readonly #constants: Uint8Array
  #lastImage: MemoryImage | undefined

  static async load(environment: Environment): Promise<WasmInstance> {
    const binary = await readFile(
      createRequire(import.meta.url).resolve('wasmoon-lua5.1/dist/liblua5.1.wasm'),
    )
    const metered = await new TimeSlice(environment).run(addMetering(binary, REFUEL.index))
    return new WasmInstance(await WebAssembly.compile(metered))
  }

  constructor(module: object) {
    const env = new Proxy(this.#imports(), {
      get: (imports, name: string) =>
        imports[name] ?? (() => abort(`ERR script aborted: ${name} is unavailable`)),
    })
    this.api = new WebAssembly.Instance<LuaApi>(module, { env, wasi_snapshot_preview1: env }).exports
    this.api.memory.grow(ADDED_PAGES)
    this.memory = Buffer.from(this.api.memory.buffer)
    this.view = new DataView(this.api.memory.buffer)
    this.#constants = new Uint8Array(this.memory.subarray(0, VARIABLES_START))
    this.view.setUint32(LOWEST_STACK_POINTER, SCRATCH, true)
    this.api.emscripten_stack_init()
    assert(
      this.api.emscripten_stack_get_end() === STATIC_END &&
        this.api.emscripten_stack_get_base() === HEAP_START &&
        this.#heapEnd === HEAP_START,
      'the installed build of wasmoon-lua5.1 has an unexpected memory layout',
    )
    this.api.__wasm_call_ctors()
    this.api.stackRestore(SCRATCH)
  }

  /** Returns a C function pointer, which is never released. */
  addFunction(f: WasmFunction): number {
    const { exports } = new WebAssembly.Instance<{ f: WasmFunction }>(this.#adapter, { m: { f } })
    return this.api.__indirect_function_table.grow(1, exports.f)
  }

  functionAt(pointer: number): WasmFunction {
    this.#functions[pointer] ??= this.api.__indirect_function_table.get(pointer)
    return this.#functions[pointer]
  }

  save(): MemoryImage {
    return {
      variables: new Uint8Array(this.memory.subarray(VARIABLES_START, STATIC_END)),
      heap: new Uint8Array(this.memory.subarray(HEAP_START, this.#heapEnd)),
    }
  }

  /** Also erases the previous script's data, in case the next script exploits a memory bug in Lua. */
  restore(image: MemoryImage): void {
    const { variables, heap } = image
    const stackEnd = Math.max(STATIC_END, this.view.getUint32(LOWEST_STACK_POINTER, true) - RED_ZONE_BYTES)
    Uint8Array.prototype.fill.call(this.memory, 0, HEAP_START + heap.length, this.#heapEnd)
    Uint8Array.prototype.fill.call(this.memory, 0, stackEnd, HEAP_START)
    // Only an exploit can change the constants, and then only for the same script of the same user.
    if (image !== this.#lastImage) this.memory.set(this.#constants)
    this.#lastImage = image
    this.view.setUint32(LOWEST_STACK_POINTER, SCRATCH, true)
    this.memory.set(variables, VARIABLES_START)
    this.memory.set(heap, HEAP_START)
    this.api.stackRestore(SCRATCH)
  }

  get #heapEnd(): number {
    return this.view.getUint32(HEAP_END_POINTER, true)
  }

  #imports(): Record<string, (...args: number[]) => unknown> {
    return {
      [REFUEL.name]: () => {
        this.meter.spend(WORK_PER_REFUEL)
        return WORK_PER_REFUEL * FUEL_PER_WORK
      },
      // An error code, which leaves the C library without environment variables.
      environ_sizes_get: () => 1,
      emscripten_memcpy_js: (target, source, count) => {
        this.meter.spend((count >>> 0) / COPIED_BYTES_PER_WORK)
        this.memory.copyWithin(target, source >>> 0, (source >>> 0) + (count >>> 0))
      },
      emscripten_resize_heap: () => abort(OUT_OF_MEMORY),
      // Lua raises errors with longjmp, which Emscripten implements as a JavaScript exception.
      _emscripten_throw_longjmp: () => {
        throw LONGJMP
      },
      invoke_vii: (pointer, first, second) => {
        const stack = this.api.stackSave()
        try {
          this.functionAt(pointer)(first, second)
        } catch (error) {
          if (error !== LONGJMP) throw error
          // Unwinding takes about 1 µs per frame, far longer than the calls did.
          this.meter.spend(LONGJMP_WORK + Math.abs(stack - this.api.stackSave()) / FRAME_BYTES)
          this.api.stackRestore(stack)
          this.api.setThrew(1, 0)
        }
      },
    }
  }
}

function abort(message: string): never {
  throw new LimitError(message, 'lua')
}
