import type { FetchResponse, MaybeOptionalInit, ParseAs } from 'openapi-fetch'
import type { Paths } from './generated/paths.ts'

type Method = 'get' | 'put' | 'post' | 'delete'
type PathWith<Asked extends Method> = {
  [Path in keyof Paths]: Paths[Path] extends { readonly [Name in Asked]: object } ? Path : never
}[keyof Paths]

/** The result of a successful request. Error responses are thrown as `HttpProblemError`. */
interface Answered<Data> {
  readonly data: NonNullable<Data>
  /** The raw response, for headers such as ETag. */
  readonly response: Response
}

type Operation<Path extends keyof Paths, Asked extends Method> = Extract<
  Paths[Path][Asked],
  Record<string | number, unknown>
>

/** The parameters, body and options of a request. `parseAs` selects how the response body is parsed. */
type Init<Path extends keyof Paths, Asked extends Method, As extends ParseAs> = Omit<
  NonNullable<MaybeOptionalInit<Paths[Path], Asked>>,
  'parseAs'
> & { readonly parseAs?: As }

/** Sends a request. The types of the parameters, body and response are inferred from the path. */
type Call<Asked extends Method> = <Path extends PathWith<Asked>, As extends ParseAs = 'json'>(
  path: Path,
  ...init: undefined extends MaybeOptionalInit<Paths[Path], Asked>
    ? [init?: Init<Path, Asked, As>]
    : [init: Init<Path, Asked, As>]
) => Promise<Answered<FetchResponse<Operation<Path, Asked>, { parseAs: As }, `${string}/${string}`>['data']>>

/** A typed HTTP client. Each method resolves to `{ data, response }`, or rejects with an `HttpProblemError`. */
export interface HttpClient {
  readonly GET: Call<'get'>
  readonly PUT: Call<'put'>
  readonly POST: Call<'post'>
  readonly DELETE: Call<'delete'>
}
