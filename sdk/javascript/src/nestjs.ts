// biome-ignore-all lint/complexity/noStaticOnlyClass: NestJS identifies a module by its class
/** The entry point `millrace-client/nestjs`. See docs/guides/nestjs.md. */
import type { DynamicModule, FactoryProvider } from '@nestjs/common'
// tidy: allow package: an optional peer dependency of the SDK's package, for this entry point only
import { ContextIdFactory, ModuleRef, ModulesContainer } from '@nestjs/core'
import {
  type JobHandler,
  Millrace,
  type MillraceOptions,
  type Worker,
  type WorkerOptions,
} from './node-client.ts'

/** The options of the client, and those of the module. */
export interface MillraceModuleOptions extends MillraceOptions {
  /** The queues to create at startup, each with the settings for `queues.set`. They replace earlier settings. */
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

const OPTIONS = Symbol.for('millrace-client.nestjs.options')
const WORKER = Symbol.for('millrace-client.nestjs.worker')
const METHODS = Symbol.for('millrace-client.nestjs.methods')

/**
 * Runs a worker for a provider. Its method `process(job, signal)` handles all jobs of the queue, unless it has
 * `@Process` methods instead. The worker also calls the methods `onOutcome` and `onError`, if they exist.
 */
export function Processor<Payload = unknown>(queue: string, options: WorkerOptions<Payload> = {}) {
  return (target: { readonly prototype: object }): void => {
    Object.defineProperty(target.prototype, WORKER, { value: { queue, options } })
  }
}

/** Makes a method of a `@Processor` the handler for the jobs with this name. `''` selects jobs without a name. */
export function Process(name: string) {
  if (typeof name !== 'string')
    throw new TypeError("@Process needs a job name: to handle all jobs, name the method 'process' instead")
  return (prototype: object, method: string | symbol): void => {
    const value = { ...(prototype as Decorated)[METHODS], [name]: method }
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
      providers: [construct(Workers, Millrace, OPTIONS, ModulesContainer, ModuleRef)],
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
    const queues = Object.entries(this.#options.queues ?? {})
    await Promise.all(queues.map(([name, settings]) => this.#client.queues.set(name, settings)))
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
  readonly #moduleRef: ModuleRef
  readonly #workers: Worker[] = []

  constructor(
    client: Millrace,
    options: MillraceModuleOptions,
    modules: ModulesContainer,
    moduleRef: ModuleRef,
  ) {
    this.#client = client
    this.#options = options
    this.#modules = modules
    this.#moduleRef = moduleRef
    // NestJS starts the modules that are farthest from the root first, and destroys them last. It has no option for that order.
    for (const module of modules.values()) if (module.metatype === WorkersModule) module.distance = -1
  }

  onApplicationBootstrap(): void {
    for (const module of this.#modules.values())
      for (const provider of module.providers.values())
        if (!provider.isAlias && isProcessor(provider.instance)) this.#workers.push(this.#start(provider))
  }

  async onModuleDestroy(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker.stop({ timeoutMs: this.#options.stopTimeoutMs })))
  }

  #start(provider: Provider): Worker {
    const instance = provider.instance as Instance & Decorated
    const { queue, options } = instance[WORKER]!
    const methods = Object.entries(instance[METHODS] ?? {})
    if (
      methods.length > 0 ===
      (instance['process'] !== undefined && !methods.some(([, key]) => key === 'process'))
    )
      throw new TypeError(
        `the processor ${provider.name} needs either a method named process, or @Process methods`,
      )
    const isSingleton = provider.isDependencyTreeStatic() && !provider.isTransient
    const bind =
      (method: string | symbol) =>
      async (...parameters: unknown[]) =>
        (isSingleton ? instance : await this.#resolve(provider, parameters[0]))[method]!(...parameters)
    const handlers: JobHandler | Record<string, JobHandler> =
      methods.length === 0
        ? bind('process')
        : Object.fromEntries(methods.map(([name, key]) => [name, bind(key)]))
    const callbacks = ['onOutcome', 'onError']
      .filter((name) => instance[name])
      .map((name) => [name, bind(name)])
    return this.#client.jobs.worker(queue, handlers, { ...options, ...Object.fromEntries(callbacks) })
  }

  /** Creates an instance of a request-scoped processor. Its providers can inject the job as `REQUEST`. */
  #resolve({ token }: Provider, job: unknown): Promise<Instance> {
    const contextId = ContextIdFactory.create()
    this.#moduleRef.registerRequestByContextId(job, contextId)
    return this.#moduleRef.resolve(token as symbol, contextId, { strict: false })
  }
}

/** Reads only the prototype, because a provider can be a proxy that has every property. */
function isProcessor(instance: unknown): boolean {
  return WORKER in Object(Object.getPrototypeOf(Object(instance)))
}
