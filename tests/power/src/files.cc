// Files that forget what was not synced: RocksDB's own, made for its tests. Appended bytes stay in the memory of
// the process until they are synced, so they are gone when it ends, however it ends.
//
// The disk below them is of the same kind, and only there to fail: bytes are still taken then, the sync that
// has to write them is an error, and they are lost, as with a real disk. Nor can anything be opened or read.

#include <memory>

#include "rocksdb/env.h"
#include "utilities/fault_injection_fs.h"

using ROCKSDB_NAMESPACE::Env;
using ROCKSDB_NAMESPACE::FaultInjectionTestFS;
using ROCKSDB_NAMESPACE::FileSystem;
using ROCKSDB_NAMESPACE::IOStatus;
using ROCKSDB_NAMESPACE::NewCompositeEnv;

// As it is in RocksDB's interface for C, which frees it.
struct rocksdb_env_t {
  Env* rep;
  bool is_default;
};

extern "C" rocksdb_env_t* quorate_files_that_forget() {
  auto disk = std::make_shared<FaultInjectionTestFS>(FileSystem::Default());
  auto files = std::make_shared<FaultInjectionTestFS>(disk);
  files->SetInjectUnsyncedDataLoss(true);
  return new rocksdb_env_t{NewCompositeEnv(files).release(), false};
}

extern "C" void quorate_disk_fails(rocksdb_env_t* env, bool fails) {
  auto* files = static_cast<FaultInjectionTestFS*>(env->rep->GetFileSystem().get());
  auto* disk = static_cast<FaultInjectionTestFS*>(files->target());
  // In the words of the operating system.
  disk->SetFilesystemActive(!fails, IOStatus::IOError("Input/output error"));
}
