version: v2
clean: true
inputs:
  - directory: ../../proto
    paths: [../../proto/quorate/v1, ../../proto/google/api]
  - directory: proto
plugins:
  - local: protoc-gen-es
    out: src/gen
    strategy: all
    opt: [target=ts, import_extension=js]
