import { createRequire } from 'node:module'
import { tryOrNull } from '../../base/errors.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import type { FastifyRouter, FastifyRouterOptions } from './fastify-router.ts'
import type { HttpRoutes } from './http-routes.ts'

/** The largest parts of Fastify and Ajv. Node.js would load each package in one step of up to 100 ms. */
const PACKAGE_PARTS = [
  'avvio',
  'semver',
  'find-my-way',
  'fastify/lib/server',
  'fastify/lib/reply',
  'ajv/dist/core',
]

/** Loads Fastify and all routes in short steps, so that a running broker keeps serving its other clients. */
export async function loadRouter(
  options: FastifyRouterOptions & { readonly routes: HttpRoutes },
): Promise<FastifyRouter> {
  const requireFromFastify = createRequire(createRequire(import.meta.url).resolve('fastify'))
  // Another version of a package may not have these parts.
  await new TimeSlice(options.environment).map(PACKAGE_PARTS, (part) =>
    tryOrNull(() => requireFromFastify(part)),
  )
  const { createFastifyRouter } = await import('./fastify-router.ts')
  await options.routes.loadAll()
  return createFastifyRouter(options)
}
