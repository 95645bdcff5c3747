import type { FetchResponse, MaybeOptionalInit, ParseAs } from 'openapi-fetch'
import type { Paths } from './generated/paths.ts'

export type Method = 'get' | 'put' | 'patch' | 'post' | 'delete'
/** The paths of the HTTP API that support a method. */
export type PathWith<Verb extends Method> = {
  [Path in keyof Paths]: Paths[Path] extends { readonly [Name in Verb]: object } ? Path : never
}[keyof Paths]

/** The result of a successful request. Error responses are thrown as `HttpProblemError`. */
interface HttpResult<Data> {
  readonly data: NonNullable<Data>
  /** The raw response, for headers such as ETag. */
  readonly response: Response
}

type Operation<Path extends keyof Paths, Verb extends Method> = Extract<
  Paths[Path][Verb],
  Record<string | number, unknown>
>

/** A request type that also accepts readonly arrays, and `undefined` to omit an optional field. */
export type RequestInput<Value> = Value extends readonly (infer Item)[]
  ? readonly RequestInput<Item>[]
  : Value extends object
    ? {
        readonly [Key in keyof Value]:
          | RequestInput<Value[Key]>
          | (undefined extends Value[Key] ? undefined : never)
      }
    : Value

type WithRequestInput<Options> = {
  [Key in keyof Options]: Key extends 'params' | 'body' ? RequestInput<Options[Key]> : Options[Key]
}

/** The parameters, body and options of a request. `parseAs` selects how the response body is parsed. */
type Init<Path extends keyof Paths, Verb extends Method, As extends ParseAs> = WithRequestInput<
  Omit<NonNullable<MaybeOptionalInit<Paths[Path], Verb>>, 'parseAs'>
> & { readonly parseAs?: As }

/** Sends a request. The types of the parameters, body and response are inferred from the path. */
type Call<Verb extends Method> = <Path extends PathWith<Verb>, As extends ParseAs = 'json'>(
  path: Path,
  ...init: undefined extends MaybeOptionalInit<Paths[Path], Verb>
    ? [init?: Init<Path, Verb, As>]
    : [init: Init<Path, Verb, As>]
) => Promise<HttpResult<FetchResponse<Operation<Path, Verb>, { parseAs: As }, `${string}/${string}`>['data']>>

/**
 * A typed HTTP client. Each method resolves to `{ data, response }`, or rejects with an `HttpProblemError`.
 */
export interface HttpClient {
  readonly GET: Call<'get'>
  readonly PUT: Call<'put'>
  readonly PATCH: Call<'patch'>
  readonly POST: Call<'post'>
  readonly DELETE: Call<'delete'>
}
