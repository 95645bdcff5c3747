// biome-ignore-all lint/complexity/noStaticOnlyClass: NestJS identifies a module by its class
/** The entry point `millrace-client/nestjs`. See docs/guides/nestjs.md. */
import { once } from 'node:events'
import type { DynamicModule, FactoryProvider } from '@nestjs/common'
// tidy: allow package: an optional peer dependency of the SDK's package, for this entry point only
import { ContextIdFactory, LazyModuleLoader, ModuleRef, ModulesContainer } from '@nestjs/core'
import {
  Millrace,
  MillraceError,
  type MillraceOptions,
  type Worker,
  type WorkerOptions,
} from './node-client.ts'

/** The options of the client, and those of the module. */
export interface MillraceModuleOptions extends MillraceOptions {
  /** The queues to create at startup, each with the settings for `queues.set`. Other settings are kept. */
  readonly queues?: Readonly<Record<string, Parameters<Millrace['queues']['set']>[1]>> | undefined
  /** How long a shutdown waits for running jobs before it returns them to their queues. Default: 30 s. */
  readonly stopTimeoutMs?: number | undefined
}

/** Provides the module's options from other providers, as NestJS's factory providers do. */
export interface MillraceModuleFactory {
  readonly imports?: readonly unknown[]
  readonly inject?: readonly unknown[]
  useFactory(...injected: never[]): MillraceModuleOptions | Promise<MillraceModuleOptions>
}

/** The metadata of `@Processor` and `@Process` in a prototype. Subclasses inherit it. */
interface Decorated {
  [WORKER]?: { readonly queue: string; readonly options: WorkerOptions<never> }
  /** The name of the method for each job name. */
  [METHODS]?: Readonly<Record<string, string | symbol>>
}

type Instance = Record<string | symbol, ((...parameters: unknown[]) => unknown) | undefined>
type Module = NonNullable<ReturnType<ModulesContainer['get']>>
type Provider = NonNullable<ReturnType<Module['providers']['get']>>

const DEFAULT_STOP_TIMEOUT_MS = 30_000
const OPTIONS = Symbol.for('millrace-client.nestjs.options')
const WORKER = Symbol.for('millrace-client.nestjs.worker')
const METHODS = Symbol.for('millrace-client.nestjs.methods')

/**
 * Runs a worker for a provider or controller. Its method `process(job, signal)` handles all jobs of the queue, unless it has
 * `@Process` methods instead. The worker also calls the methods `around`, `onOutcome` and `onError`, if they exist.
 */
export function Processor<Payload = unknown>(queue: string, options: WorkerOptions<Payload> = {}) {
  if (typeof queue !== 'string')
    throw new TypeError("@Processor needs the name of a queue, such as @Processor('mail')")
  return (target: { readonly prototype: object }): void => {
    Object.defineProperty(target.prototype, WORKER, { value: { queue, options } })
  }
}

/** Makes a method of a `@Processor` the handler for the jobs with this name. `''` selects jobs without a name. */
export function Process(name: string) {
  if (typeof name !== 'string')
    throw new TypeError("@Process needs a job name: to handle all jobs, name the method 'process' instead")
  return (prototype: object, method: string | symbol): void => {
    const [own, inherited] = [prototype, Object.getPrototypeOf(prototype)].map(
      (each: Decorated) => each[METHODS],
    )
    if (own?.[name] !== inherited?.[name]) throw new TypeError(`two methods have @Process('${name}')`)
    const value = { ...own, [name]: method }
    Object.defineProperty(prototype, METHODS, { value, configurable: true })
  }
}

/** A global NestJS module that provides a `Millrace` client, and runs a worker for each `@Processor`. */
export class MillraceModule {
  /** Import the result once, in your root module. */
  static forRoot(options: MillraceModuleOptions = {}): { module: typeof MillraceModule } {
    return MillraceModule.forRootAsync({ useFactory: () => options })
  }

  /** Like `forRoot`, with options that depend on other providers. */
  static forRootAsync({ imports = [], ...factory }: MillraceModuleFactory): {
    module: typeof MillraceModule
  } {
    const workers = {
      module: WorkersModule,
      providers: [construct(Workers, Millrace, OPTIONS, ModulesContainer, LazyModuleLoader)],
    }
    const definition = {
      module: MillraceModule,
      global: true,
      imports: [...(imports as DynamicModule[]), workers],
      providers: [
        { provide: OPTIONS, ...factory } as FactoryProvider,
        { provide: Millrace, inject: [OPTIONS], useFactory: createClient },
        construct(ClientLifecycle, Millrace, OPTIONS),
      ],
      exports: [Millrace, OPTIONS],
    } satisfies DynamicModule
    return definition
  }
}

function createClient({ queues: _, stopTimeoutMs: __, ...options }: MillraceModuleOptions): Millrace {
  return new Millrace(options)
}

/** Returns a provider for a class that has no decorators. */
function construct(
  type: new (...parameters: never[]) => object,
  ...inject: NonNullable<FactoryProvider['inject']>
): FactoryProvider {
  return { provide: type, inject, useFactory: (...parameters) => Reflect.construct(type, parameters) }
}

/** As part of a global module, this starts before the application's modules and ends after them. */
class ClientLifecycle {
  readonly #client: Millrace
  readonly #options: MillraceModuleOptions

  constructor(client: Millrace, options: MillraceModuleOptions) {
    this.#client = client
    this.#options = options
  }

  async onModuleInit(): Promise<void> {
    for (const [name, settings] of Object.entries(this.#options.queues ?? {}))
      await this.#client.queues.set(name, settings).catch((error: Error) => {
        throw new MillraceError(`cannot save queue ${name}: ${error.message}`, { cause: error })
      })
  }

  onApplicationShutdown(): Promise<void> {
    return this.#client.close()
  }
}

class WorkersModule {}

/** Runs the workers. They start after all other providers, and have stopped before the first one is destroyed. */
class Workers {
  readonly #client: Millrace
  readonly #options: MillraceModuleOptions
  readonly #modules: ModulesContainer
  /** The worker of each processor instance. */
  readonly #workers = new Map<unknown, Worker>()
  #isRunning = false
  #lazyLoadCount = 0
  /** The unfinished calls of `onOutcome`, for which a worker does not wait. */
  readonly #outcomes = new Set<Promise<unknown>>()

  constructor(
    client: Millrace,
    options: MillraceModuleOptions,
    modules: ModulesContainer,
    loader: LazyModuleLoader,
  ) {
    this.#client = client
    this.#options = options
    this.#modules = modules
    const [root, second] = [...modules.values()].filter(({ metatype }) => metatype === MillraceModule)
    if (second !== undefined)
      throw new TypeError(
        'MillraceModule was imported twice: import it only in the root module, with all queues',
      )
    // NestJS starts the modules that are farthest from the root first, and destroys them last. It has no option for that order.
    root!.distance = Number.POSITIVE_INFINITY
    for (const module of modules.values()) if (module.metatype === WorkersModule) module.distance = -1
    // NestJS calls no lifecycle hook for a module that is loaded lazily.
    const load = loader.load.bind(loader)
    loader.load = async (...values) => {
      this.#lazyLoadCount++
      try {
        return await load(...values)
      } finally {
        this.#lazyLoadCount--
        this.#startWorkers()
      }
    }
  }

  onApplicationBootstrap(): void {
    this.#isRunning = true
    this.#startWorkers()
  }

  /** Starts a worker for each processor that has none. While a module is loading, its instances are only placeholders. */
  #startWorkers(): void {
    if (!this.#isRunning || this.#lazyLoadCount > 0) return
    // A mistake in one processor must not leave the others running. An instance can have several tokens.
    const processors = new Map<unknown, ReturnType<typeof bindProcessor>>()
    for (const module of this.#modules.values())
      for (const provider of [...module.providers.values(), ...module.controllers.values()])
        if (!provider.isAlias && isDecorated(provider.instance) && !this.#workers.has(provider.instance))
          processors.set(provider.instance, bindProcessor(module, provider))
    for (const [instance, { queue, handlers, options }] of processors) {
      const onOutcome = options.onOutcome && this.#tracked(options.onOutcome)
      this.#workers.set(instance, this.#client.jobs.worker(queue, handlers, { ...options, onOutcome }))
    }
  }

  async onModuleDestroy(): Promise<void> {
    this.#isRunning = false
    const { stopTimeoutMs: timeoutMs = DEFAULT_STOP_TIMEOUT_MS } = this.#options
    const deadline = AbortSignal.timeout(timeoutMs)
    await Promise.all(Array.from(this.#workers.values(), (worker) => worker.stop({ timeoutMs })))
    if (!deadline.aborted) await Promise.race([Promise.allSettled(this.#outcomes), once(deadline, 'abort')])
  }

  #tracked<Values extends unknown[]>(callback: (...values: Values) => unknown) {
    return (...values: Values) => {
      const call: Promise<unknown> = Promise.resolve(callback(...values)).finally(() =>
        this.#outcomes.delete(call),
      )
      this.#outcomes.add(call)
      return call
    }
  }
}

/** Reads only the prototype, because a provider can be a proxy that has every property. */
function isDecorated(instance: unknown): boolean {
  const prototype = Object(Object.getPrototypeOf(Object(instance)))
  return WORKER in prototype || METHODS in prototype
}

/**
 * Returns the arguments of a processor's worker.
 * @throws TypeError if the class's decorators and methods do not fit together
 */
function bindProcessor(module: Module, provider: Provider) {
  const instance = provider.instance as Instance & Decorated
  const fail = (problem: string): never => {
    throw new TypeError(`the processor ${instance.constructor.name} ${problem}`)
  }
  const { queue, options } = instance[WORKER] ?? fail('has @Process methods, but no @Processor')
  const methods = Object.entries(instance[METHODS] ?? {})
  const handlesAll = instance['process'] !== undefined && !methods.some(([, key]) => key === 'process')
  if (handlesAll === methods.length > 0)
    fail('needs either a method named process, or @Process methods, and not both')
  const isSingleton = provider.isDependencyTreeStatic() && !provider.isTransient
  if (!isSingleton && instance['onError'])
    fail('exists only during a job, so pass onError to @Processor instead')
  const bind =
    (method: string | symbol) =>
    async (...values: unknown[]) =>
      (isSingleton ? instance : await resolveFor(values[0], module, provider))[method]!(...values)
  const callbacks = ['around', 'onOutcome', 'onError']
    .filter((name) => instance[name])
    .map((name) => [name, bind(name)])
  return {
    queue,
    handlers: handlesAll
      ? bind('process')
      : Object.fromEntries(methods.map(([name, key]) => [name, bind(key)])),
    options: { ...options, ...Object.fromEntries(callbacks) } as WorkerOptions,
  }
}

/** Creates an instance of a request-scoped processor. Its providers can inject the job as `REQUEST`. */
function resolveFor(job: unknown, module: Module, { token }: Provider): Promise<Instance> {
  const moduleRef = module.getProviderByKey<ModuleRef>(ModuleRef).instance
  const contextId = ContextIdFactory.create()
  moduleRef.registerRequestByContextId(job, contextId)
  return moduleRef.resolve(token as symbol, contextId)
}
