// The libraries in web/static/assets/vendor. Only Preact's hooks have types, because the API's values pass through them.

declare module '*/vendor/htm-preact.js' {
  export function htm(strings: readonly string[], ...values: unknown[]): any;
  export function h(type: unknown, props: unknown, ...children: unknown[]): any;
  export function render(element: unknown, parent: Element): void;
  // An empty object says nothing about the fields to come. Give such a state a type if it holds values of the API.
  export function useState<T extends object>(initial: keyof T extends never ? T : never): [any, (next: any) => void];
  export function useState<T = any>(initial?: T | (() => T)): [T, (next: T | ((old: T) => T)) => void];
  export function useRef<T extends object>(initial: keyof T extends never ? T : never): { current: any };
  export function useRef<T = any>(initial?: T): { current: T };
  export function useMemo<T>(compute: () => T, inputs: unknown[]): T;
  export function useEffect(effect: () => unknown, inputs?: unknown[]): void;
  export function useLayoutEffect(effect: () => unknown, inputs?: unknown[]): void;
}

declare module '*/vendor/codemirror.js';
declare module '*/vendor/diff.js';
declare module '*/vendor/lucide.js';
declare module '*/vendor/uPlot.js';
declare module '*/vendor/xterm.js';
declare module '*/vendor/xterm-fit.js';
