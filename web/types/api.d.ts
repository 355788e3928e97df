// Finds the types of a request by its method and path. The namespace API has the schemas of api/openapi.yaml;
// `make lint-types` generates it.
//
// TypeScript only keeps the text of a path that is a literal, such as `/apps/${name}/stop`. A path that is joined with
// a plus is any string, and is refused.

type Segments<P> = P extends `${infer Head}/${infer Tail}` ? [Head, ...Segments<Tail>] : [P];
type WithoutQuery<P> = P extends `${infer Path}?${string}` ? Path : P;
type Wildcards<S> = { [I in keyof S]: S[I] extends `{${string}}` ? string : S[I] };
type Patterns = { [R in keyof API.paths]: Wildcards<Segments<R>> };
type Matches<S> = { [R in keyof Patterns]: S extends Patterns[R] ? R : never }[keyof Patterns];

/** The key in API.paths for a path without a query. As on the server, /deploys/plan wins over /deploys/{id}. */
type RouteOf<P> = P extends keyof API.paths ? P : Matches<Segments<P>>;

type Method = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
// The detour through `infer` keeps tsc from expanding all endpoints in a function that passes a generic path on.
type Endpoint<M extends Method, P> = [RouteOf<WithoutQuery<P>>] extends [infer R]
  ? At<At<API.paths, R>, Lowercase<M>>
  : never;
type At<T, Key> = T extends unknown ? (Key extends keyof T ? NonNullable<T[Key]> : never) : never;
type Content<E, Type extends string> = E extends { responses: infer R }
  ? {
      [Status in keyof R & (200 | 201 | 202)]: R[Status] extends { content: Record<Type, infer T> } ? T : never;
    }[keyof R & (200 | 201 | 202)]
  : never;

type QueryNames<Q> = Q extends `${infer First}&${infer Rest}`
  ? QueryNames<First> | QueryNames<Rest>
  : Q extends `${infer Name}=${string}`
    ? string extends Name
      ? never
      : Name
    : never;
type UnknownQueryNames<M extends Method, P> = P extends `${string}?${infer Query}`
  ? Exclude<QueryNames<Query>, Endpoint<M, P> extends { parameters: { query?: infer Q } } ? keyof Q : never>
  : never;
type UnknownPaths<M extends Method, P> = P extends unknown ? ([Endpoint<M, P>] extends [never] ? P : never) : never;

/** P, if the API has such an endpoint with such query parameters. Otherwise, a text that tsc shows in its error. */
type Path<M extends Method, P extends string> = 0 extends 1 & P
  ? never // P is any
  : [UnknownPaths<M, P>] extends [never]
    ? [UnknownQueryNames<M, P>] extends [never]
      ? P
      : `the endpoint has no query parameter ${UnknownQueryNames<M, P> & string}`
    : `a path of the API for ${M}, written as one literal or template literal`;

/** The body of a request. Its fields are optional, because the brain fills in defaults. */
type RequestBody<M extends Method, P> =
  Endpoint<M, P> extends { requestBody?: { content: { 'application/json': infer T } } } ? Partial<T> : never;

// Some endpoints return a DeployPlan for a dry run, and something else otherwise.
type Plans<T> = T extends unknown ? (keyof API.DeployPlan extends keyof T ? T : never) : never;
type Others<T> = T extends unknown ? (keyof API.DeployPlan extends keyof T ? never : T) : never;
type Prefer<T, Fallback> = [T] extends [never] ? Fallback : T;
type ByDryRun<T, P> = Prefer<P extends `${string}dry_run=true${string}` ? Plans<T> : Others<T>, T>;

/** The body of a successful response. */
type Reply<M extends Method, P> = ByDryRun<Content<Endpoint<M, P>, 'application/json'>, P>;

/** One value of a response that is a stream. */
type Streamed<M extends Method, P> =
  Content<Endpoint<M, P>, 'application/x-ndjson'> | Content<Endpoint<M, P>, 'text/event-stream'>;
